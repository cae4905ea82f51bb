package protocol

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseTrash(t *testing.T) {
	body := append(appendNumbers(nil, 1, 1, 1, 42), 0, 0x11, 0xa4)
	body = append(appendNumbers(body, 1000, 100, 300, 100, 200, 0, 1, 5), 0, 0, 2)
	body = append(appendNumbers(body, 3), "a/b"...)

	files, err := parseTrash(body)
	require.NoError(t, err)
	require.Equal(t, []TrashFile{{
		Inode: 42, Path: "a/b", Size: 1<<32 + 5, UID: 1000, GID: 100, Deleted: time.Unix(200, 0).UTC(), Expires: time.Unix(300+7200, 0).UTC(),
	}}, files)

	for length := 13; length < len(body); length++ {
		_, err := parseTrash(body[:length])
		require.ErrorIs(t, err, errShort)
	}
}
