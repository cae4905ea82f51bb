/dev/vda: holds STATE (/dev/vda3)
/dev/vda3: is STATE
