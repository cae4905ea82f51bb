package moosefs

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/host/command"
)

// fakeRunner returns canned output for known commands, and records all others.
type fakeRunner struct {
	mu      sync.Mutex
	answers map[string]string
	codes   map[string]int
	ran     []string
}

func (f *fakeRunner) Run(_ context.Context, args ...string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	line := strings.Join(args, " ")

	if answer, ok := f.answers[line]; ok {
		return answer, nil
	}

	f.ran = append(f.ran, line)

	if code := f.codes[args[0]]; code != 0 {
		return "", &command.Error{Command: args, Code: code, Output: "no"}
	}

	return "", nil
}

func TestSetDefaultsChangesOnlyWhatDiffers(t *testing.T) {
	for _, test := range []struct {
		name           string
		storage        config.Storage
		class, classes string
		want           []string
	}{
		{"MooseFS defaults", config.Storage{Copies: 2, TrashTime: 86400}, "2CP", "", nil},
		{"three copies", config.Storage{Copies: 3, TrashTime: 86400}, "2CP", "2CP\n3CP\n", []string{"mfssetsclass 3CP /m"}},
		{"from MooseFS 3", config.Storage{Copies: 2, TrashTime: 86400}, "2", "1\n2\n", []string{
			"mfscreatesclass -M /m -K 2 2CP", "mfssetsclass 2CP /m",
		}},
		{"custom class", config.Storage{Copies: 1, TrashTime: 86400}, "2CP", "2CP\n3CP\n", []string{
			"mfscreatesclass -M /m -K 1 antler-1", "mfssetsclass antler-1 /m",
		}},
		{"custom class exists", config.Storage{Copies: 1, TrashTime: 86400}, "antler-1", "2CP\nantler-1\n", nil},
		{"trash, rounded up", config.Storage{Copies: 2, TrashTime: 5400}, "2CP", "", []string{"mfssettrashretention 2 /m"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			run := &fakeRunner{answers: map[string]string{
				"mfsgetsclass /m":         "/m: " + test.class + "\n",
				"mfsgettrashretention /m": "/m: 24 (1d)\n",
				"mfslistsclass -M /m":     test.classes,
			}}
			require.NoError(t, SetDefaults(t.Context(), run, "/m", test.storage))
			assert.Equal(t, test.want, run.ran)
		})
	}
}

func TestSetDefaultsRejectsUnexpectedOutput(t *testing.T) {
	run := &fakeRunner{answers: map[string]string{"mfsgetsclass /m": "/m is no MooseFS object\n"}}
	assert.ErrorIs(t, SetDefaults(t.Context(), run, "/m", config.Storage{Copies: 2}), errUnexpectedOutput)
}

// According to the MooseFS manual, 30 retries take about 132 s.
func TestIORetries(t *testing.T) {
	assert.Equal(t, 30, ioRetries(130*time.Second))
	assert.Equal(t, 8656, ioRetries(clientIOTimeout))
}
