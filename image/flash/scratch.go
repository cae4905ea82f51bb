package flash

import "os"

// newScratch creates a temporary file for the boot partition, and returns a function that closes and removes it.
//
// The file may hold a node's keys, so it is unlinked at once. Windows cannot remove an open file; there it remains in
// the user's temporary directory until it is closed.
func newScratch() (*os.File, func(), error) {
	f, err := os.CreateTemp("", "antler-boot-")
	if err != nil {
		return nil, nil, err
	}

	unlinked := os.Remove(f.Name()) == nil

	return f, func() {
		_ = f.Close()

		if !unlinked {
			_ = os.Remove(f.Name())
		}
	}, nil
}
