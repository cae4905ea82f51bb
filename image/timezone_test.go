package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLocaltimeIsUTC(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, makeLinks(root))
	require.NoError(t, installTimeZone(root))

	data, err := os.ReadFile(filepath.Join(root, "etc/localtime"))
	require.NoError(t, err)
	location, err := time.LoadLocationFromTZData("localtime", data)
	require.NoError(t, err)
	name, offset := buildTime().In(location).Zone()
	require.Equal(t, "UTC", name)
	require.Zero(t, offset)
}
