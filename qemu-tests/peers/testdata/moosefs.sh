#!/bin/sh
# Starts Debian's mfsmaster with empty metadata.
# Usage: start-peer CHANGELOG_SAVE_MODE
set -eu

mkdir -p /var/lib/mfs /var/log
cd /var/lib/mfs

printf 'MFSM NEW' >metadata.mfs
echo '* / rw,alldirs,maproot=0:0' >mfsexports.cfg

cat >mfsmaster.cfg <<END
WORKING_USER = root
WORKING_GROUP = root
DATA_PATH = $PWD
EXPORTS_FILENAME = $PWD/mfsexports.cfg
CHANGELOG_SAVE_MODE = $1
END

mfsmaster -c "$PWD/mfsmaster.cfg" start </dev/null >/var/log/mfsmaster.log 2>&1 || { cat /var/log/mfsmaster.log; exit 1; }
