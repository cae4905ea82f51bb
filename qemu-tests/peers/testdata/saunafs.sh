#!/bin/sh
# Starts SaunaFS's master, uRaft and chunkserver on one of the lab's three nodes.
# Usage: start-peer NODE_NUMBER FLOATING_ADDRESS shipped|tuned
set -eu

number=$1 floating=$2 timers=$3
data=/var/lib/saunafs

if [ ! -d $data/chunks ]; then
	mkdir -p $data/chunks $data/chunkserver /var/log
	printf 'SFSM NEW' >$data/metadata.sfs
	sync -f $data
fi

mount -t tmpfs tmpfs /etc/saunafs
cd /etc/saunafs

echo '* / rw,alldirs,maproot=0' >sfsexports.cfg
echo $data/chunks >sfshdd.cfg
touch sfsgoals.cfg sfstopology.cfg

tee sfsmaster.cfg >sfschunkserver.cfg <<END
WORKING_USER = root
WORKING_GROUP = root
MASTER_HOST = $floating
END

cat >>sfsmaster.cfg <<END
PERSONALITY = ha-cluster-managed
ADMIN_PASSWORD = lab
END

# The default reserve is as large as the lab's disk.
cat >>sfschunkserver.cfg <<END
DATA_PATH = $data/chunkserver
HDD_LEAVE_SPACE_DEFAULT = 256MiB
END

cat >saunafs-uraft.cfg <<END
URAFT_NODE_ADDRESS = 10.77.0.11
URAFT_NODE_ADDRESS = 10.77.0.12
URAFT_NODE_ADDRESS = 10.77.0.13
URAFT_ID = $((number - 1))
URAFT_FLOATING_IP = $floating
URAFT_FLOATING_NETMASK = 24
URAFT_FLOATING_IFACE = eth0
END

# Most of the shipped gap is the chunkservers' reconnection delay of 5 s. Its minimum is 1 s. uRaft's election timeout is
# halved.
if [ "$timers" = tuned ]; then
	echo 'MASTER_RECONNECTION_DELAY = 1' >>sfschunkserver.cfg
	cat >>saunafs-uraft.cfg <<END
ELECTION_TIMEOUT_MIN=200
ELECTION_TIMEOUT_MAX=300
END
fi

cd /
exec </dev/null >>/var/log/saunafs.log 2>&1

setsid sfschunkserver -d start &

# A master that cannot load its metadata fails here. That is a result of the benchmark, and not an error of this script.
sfsmaster -o ha-cluster-managed -o initial-personality=shadow start || true
setsid saunafs-uraft &
