# Written by antlerd; changes are lost.
global { usage-count no; }
resource meta {
  options {
    on-no-data-accessible io-error;
    auto-promote no;
    quorum 2;
    quorum-minimum-redundancy 2;
    on-no-quorum suspend-io;
  }
  disk {
    on-io-error detach;
    c-plan-ahead 0;
    resync-rate 20M;
    c-min-rate 4M;
  }
  net {
    fencing dont-care;
    protocol C;
    ping-int 1;
    ping-timeout 5;
    timeout 9;
    connect-int 1;
    ko-count 5;
    after-sb-0pri disconnect;
    after-sb-1pri disconnect;
    after-sb-2pri disconnect;
    rr-conflict disconnect;
    csums-alg crc32c;
    verify-alg crc32c;
  }
  on "n1" {
    node-id 0;
    address ipv4 10.0.0.1:7789;
    volume 0 {
      device /dev/drbd0 minor 0;
      disk "/dev/vdb";
      meta-disk internal;
    }
  }
  on "n2" {
    node-id 1;
    address ipv6 [fd00::2]:7789;
    volume 0 {
      device /dev/drbd0 minor 0;
      disk "/dev/vdb";
      meta-disk internal;
    }
  }
}
