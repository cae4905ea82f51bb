#!/bin/sh
# Runs Debian's MooseFS 3 or 4 on a lab machine, as the user mfs. The master is on n1.
# Usage: stock master | chunkserver DEVICE ext4|xfs DIRECTORY | mount | restore DIRECTORY | stop-master | stop-chunkserver
set -eu

master=10.77.0.11

# logged runs a command that leaves a daemon behind, which must not keep the caller's pipes open.
logged() {
	"$@" </dev/null >/tmp/stock.log 2>&1 || { cat /tmp/stock.log; exit 1; }
}

case $1 in
master)
	if [ ! -d /var/lib/mfs ]; then
		mkdir -p /var/lib/mfs
		printf 'MFSM NEW' >/var/lib/mfs/metadata.mfs
	fi

	chown -R 105:105 /var/lib/mfs
	echo '* / rw,alldirs,admin,maproot=0:0' >/tmp/exports.cfg
	printf '%s\n' WORKING_USER=mfs 'WORKING_GROUP=#105' DATA_PATH=/var/lib/mfs EXPORTS_FILENAME=/tmp/exports.cfg \
		NICE_LEVEL=0 >/tmp/master.cfg
	logged mfsmaster -a -c /tmp/master.cfg start
	;;
chunkserver)
	[ -d /var/lib/chunkserver ] || "mkfs.$3" -q "$2"
	mkdir -p /var/lib/chunkserver /tmp/disk
	mount -t "$3" "$2" /tmp/disk
	mkdir -p "/tmp/disk/$4"
	chown -R 105:105 /var/lib/chunkserver "/tmp/disk/$4"
	echo "/tmp/disk/$4" >/tmp/hdd.cfg

	# With another port than Antler's, the master takes them for different servers.
	printf '%s\n' WORKING_USER=mfs 'WORKING_GROUP=#105' DATA_PATH=/var/lib/chunkserver HDD_CONF_FILENAME=/tmp/hdd.cfg \
		MASTER_HOST=$master CSSERV_LISTEN_PORT=19422 NICE_LEVEL=0 >/tmp/chunkserver.cfg
	logged mfschunkserver -c /tmp/chunkserver.cfg start
	;;
mount)
	mkdir /tmp/mnt
	logged mfsmount -H $master -o mfsnice=0 /tmp/mnt

	# Wait for the space of all three disks, which have 4 GiB each.
	until [ $(($(stat -f -c '%b * %S' /tmp/mnt) >> 30)) -ge 9 ]; do sleep 0.2; done
	;;
restore)
	printf '%s\n' WORKING_USER=mfs 'WORKING_GROUP=#105' "DATA_PATH=$2" >/tmp/restore.cfg
	mfsmaster -a -c /tmp/restore.cfg restore
	;;
stop-master)
	umount /tmp/mnt
	mfsmaster -c /tmp/master.cfg stop
	;;
stop-chunkserver)
	mfschunkserver -c /tmp/chunkserver.cfg stop
	until umount /tmp/disk; do sleep 0.2; done
	sync -f /var
	;;
esac
