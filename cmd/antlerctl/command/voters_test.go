package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

func TestVotersShowsNextStep(t *testing.T) {
	three := []string{"n1", "n2", "n3"}

	for _, test := range []struct {
		name, want string
		reply      *antlerv1.ChangeVotersResponse
	}{
		{
			"as configured", "voters       n1, n2, n3\n\nThis matches the configuration.\n",
			&antlerv1.ChangeVotersResponse{Voters: three, Done: true},
		},
		{
			"pending", "voters       n1, n2, n3\nwould join   n4, n5\n\nNothing was changed. To proceed:\n  antlerctl voters --apply --reason \"...\"\n",
			&antlerv1.ChangeVotersResponse{Voters: three, Join: []string{"n4", "n5"}},
		},
		{
			"refused", "voters       n1, n2, n3\nwould leave  n3\n\nThis is not possible now: n2 is unreachable\n",
			&antlerv1.ChangeVotersResponse{Voters: three, Leave: []string{"n3"}, Refused: "n2 is unreachable"},
		},
	} {
		var out strings.Builder

		require.NoError(t, showVoters(&out, test.reply), test.name)
		require.Equal(t, test.want, out.String(), test.name)
	}
}
