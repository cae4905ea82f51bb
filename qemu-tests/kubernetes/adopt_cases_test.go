//go:build vm

package kubernetes

import (
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// adopt creates a directory as another provisioner would, and adopts it as a volume. A pod then reads it by a handle
// that was not provisioned for any claim.
func (k *testCase) adopt() {
	const from = "/exports/shop-photos-pvc-0815"

	at := "/var/lib/antler/mnt" + from
	k.run("mkdir -p %s/sub && echo precious > %s/f && dd if=/dev/zero of=%s/sub/big bs=1M count=8 conv=fsync", at, at, at)

	conn, err := k.cluster.Dial(k.active)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	volumes := antlerv1.NewVolumeServiceClient(conn)
	request := &antlerv1.VolumeServiceAdoptRequest{Name: "adopted", From: from, SizeBytes: 4 * mib, InodeLimit: 5}

	_, err = volumes.Adopt(k.ctx, request)
	if status.Code(err) != codes.FailedPrecondition || lab.ErrorReason(err) != "VOLUME_STATE" {
		k.fail("adopting 8 MiB into a 4 MiB volume must fail: %v", err)
	}

	request.SizeBytes = 32 * mib

	first, err := volumes.Adopt(k.ctx, request)
	k.must(err)

	second, err := volumes.Adopt(k.ctx, request)
	k.must(err)

	v := first.GetVolume()
	if second.GetVolume().GetId() != v.GetId() || v.GetUsedBytes() < 8*mib || v.GetUsedInodes() != 3 || v.GetInodeLimit() != 5 {
		k.fail("want the same volume with 8 MiB in 3 inodes from both calls, got %v and %v", v, second.GetVolume())
	}

	d := k.driver(k.podNode)
	handle := v.GetName() + ":" + v.GetId()
	pod := d.mount(handle, "adopted")

	if output := k.run("cat %s/f; stat -c %%s %s/sub/big", pod, pod); !strings.Contains(output, "precious") || !strings.Contains(output, "8388608") {
		k.fail("the pod read %q", output)
	}

	// Both the byte quota and the inode quota are enforced.
	if output := k.run("dd if=/dev/zero of=%s/more bs=1M count=48 conv=fsync 2>&1; rm -f %s/more; true", pod, pod); !strings.Contains(output, "quota exceeded") {
		k.fail("wrote 48 MiB to a 32 MiB volume: %s", output)
	}

	if output := k.run("for i in 1 2 3; do mkdir %s/dir-$i 2>&1; done; true", pod); !strings.Contains(output, "quota exceeded") {
		k.fail("created 6 inodes in a volume limited to 5: %s", output)
	}

	d.unmount(handle, "adopted")
	d.remove(handle)
	k.run("rmdir /var/lib/antler/mnt/exports")
	k.checkNoMounts()
}
