package protocol

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEndSession(t *testing.T) {
	for status, ended := range map[byte]bool{statusOK: true, statusNotFound: true, statusActive: false} {
		got, err := Client{Address: fakeMaster(t, packet(cmdSessionCommand+1, []byte{status}))}.EndSession(t.Context(), 7)
		require.NoError(t, err, status)
		assert.Equal(t, ended, got, status)
	}

	for want, body := range map[string][]byte{"refused to end session 7: status 6": {6}, "too short": {}} {
		_, err := Client{Address: fakeMaster(t, packet(cmdSessionCommand+1, body))}.EndSession(t.Context(), 7)
		require.ErrorContains(t, err, want)
	}
}
