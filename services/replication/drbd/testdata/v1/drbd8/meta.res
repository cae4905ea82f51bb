# Written by antlerd; changes are lost.
global { usage-count no; }
resource meta {
  options {
    on-no-data-accessible io-error;
  }
  disk {
    fencing resource-and-stonith;
    on-io-error detach;
    c-plan-ahead 0;
    resync-rate 20M;
    c-min-rate 4M;
  }
  net {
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
    device /dev/drbd0 minor 0;
    disk "/dev/vdb";
    address ipv4 10.5.0.1:7790;
    meta-disk internal;
  }
  on "n2" {
    device /dev/drbd0 minor 0;
    disk "/dev/vdb";
    address ipv4 10.5.0.2:7790;
    meta-disk internal;
  }
}
