package files

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The operator may force the cluster to continue from an older metadata version (Forced in package authority). Version
// numbers are reused from then on. A metalogger that kept its directory would retain copies with higher versions from
// the abandoned history, and they would be mistaken for the best source, or for the start of the new history. Each
// forced epoch therefore has its own directory, named after the original one plus a dash and the epoch.

// MetaloggerPath returns the metalogger's directory for the history since epoch forced, or since a later forced epoch
// that already has a directory. forced is 0 if no epoch was forced.
func MetaloggerPath(path string, forced uint64) string {
	epochs := metaloggerEpochs(path)

	return metaloggerDir(path, max(forced, epochs[len(epochs)-1]))
}

func metaloggerDir(path string, epoch uint64) string {
	if epoch == 0 {
		return path
	}

	return fmt.Sprintf("%s-%d", path, epoch)
}

// metaloggerEpochs returns 0, followed by the epochs that have a directory in ascending order.
func metaloggerEpochs(path string) []uint64 {
	epochs := []uint64{0}

	for _, dir := range subdirs(filepath.Dir(path), filepath.Base(path)+"-") {
		epoch, err := strconv.ParseUint(strings.TrimPrefix(dir, path+"-"), 10, 64)
		if err == nil {
			epochs = append(epochs, epoch)
		}
	}

	slices.Sort(epochs)

	return epochs
}

// metaloggers returns the source name and path of each metalogger directory: "metalogger" for the current one, and
// "metalogger-until-N" for the history before forced epoch N.
func (p Paths) metaloggers() [][2]string {
	epochs := metaloggerEpochs(p.Metalogger)
	last := len(epochs) - 1
	dirs := [][2]string{{kindMetalogger, metaloggerDir(p.Metalogger, epochs[last])}}

	for i, epoch := range epochs[:last] {
		dirs = append(dirs, [2]string{fmt.Sprintf("%s-until-%d", kindMetalogger, epochs[i+1]), metaloggerDir(p.Metalogger, epoch)})
	}

	return dirs
}
