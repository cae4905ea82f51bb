package authority

import (
	"net"
	"strconv"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/authority/consensus"
)

// MembersOf returns the members of the configured cluster, in the order of the file.
func MembersOf(c config.Cluster) []Member {
	at := func(m config.Member, port int) string {
		return net.JoinHostPort(m.Address.String(), strconv.Itoa(port))
	}

	members := make([]Member, 0, len(c.Nodes))

	for _, m := range c.Nodes {
		member := Member{
			Name: m.Name, Address: at(m, constants.APIPort), RaftAddress: at(m, constants.RaftPort),
			Voter: m.Voter(), Replica: m.Has(config.RoleMetadata),
		}

		for _, role := range m.Roles {
			member.Roles = append(member.Roles, string(role))
		}

		members = append(members, member)
	}

	return members
}

func (m Member) raftPeer() consensus.Peer {
	return consensus.Peer{Name: m.Name, Address: m.RaftAddress}
}

func raftPeers(members []Member) []consensus.Peer {
	peers := make([]consensus.Peer, 0, len(members))
	for _, m := range members {
		peers = append(peers, m.raftPeer())
	}

	return peers
}
