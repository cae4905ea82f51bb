package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/mfs/files"
)

func TestCheckStartable(t *testing.T) {
	for name, test := range map[string]struct {
		stored files.Stored
		spec   resources.MasterSpecSpec
		want   string
	}{
		"first start":             {stored: files.Stored{New: true}},
		"at the served version":   {stored: files.Stored{Version: 50, ID: 7}, spec: resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7}},
		"past the served version": {stored: files.Stored{Version: 51, ID: 7}, spec: resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7}},
		"no complete file has an ID yet": {
			stored: files.Stored{New: true, Version: 50}, spec: resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7},
		},
		"no metadata": {want: "no metadata"},
		"older than served": {
			stored: files.Stored{Version: 49, ID: 7}, spec: resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7}, want: "ends at version 49",
		},
		"empty although data was served": {
			stored: files.Stored{New: true}, spec: resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7}, want: "ends at version 0",
		},
		"changes are missing": {
			stored: files.Stored{Version: 60, ID: 7, Problem: "the changes 60 to 69 are missing"},
			spec:   resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7}, want: "the changes 60 to 69 are missing: run `antlerctl metadata sources`",
		},
		"different file system": {
			stored: files.Stored{Version: 90, ID: 8}, spec: resources.MasterSpecSpec{MinMetaVersion: 50, MetadataID: 7}, want: "belongs to another file system",
		},
	} {
		t.Run(name, func(t *testing.T) {
			err := checkStartable(test.stored, test.spec)
			if test.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, test.want)
			}
		})
	}
}
