package csidriver

import (
	"path/filepath"
	"testing"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/ginkgo/v2/types"
	"github.com/stretchr/testify/require"
)

// TestSanity runs the full csi-sanity suite and fails if any spec is skipped.
func TestSanity(t *testing.T) {
	fx := newFixture(t)
	fx.controller.MaxVolumes, fx.n1.MaxVolumes = 3, 3

	config := sanity.NewTestConfig()
	config.Address = fx.serve(t)
	config.TargetPath = filepath.Join(fx.n1.KubeletDir, "target")
	config.StagingPath = filepath.Join(fx.n1.KubeletDir, "staging")
	config.TestNodeVolumeAttachLimit = true
	config.TestVolumeParameters = map[string]string{"copies": "2"}
	config.TestVolumeMutableParameters = map[string]string{"trashTime": "2h", "archiveTime": "1d"}

	var report types.Report

	ginkgo.ReportAfterSuite("keep the report", func(r types.Report) { report = r })
	sanity.Test(t, config)

	ran := 0

	for _, spec := range report.SpecReports {
		switch {
		case spec.LeafNodeType != types.NodeTypeIt:
		case spec.State == types.SpecStatePassed:
			ran++
		case spec.State == types.SpecStateSkipped:
			t.Errorf("skipped: %s: %s", spec.FullText(), spec.Failure.Message)
		case spec.State == types.SpecStatePending:
			// csi-test itself disables this spec.
		}
	}

	require.Greater(t, ran, 90, "too few csi-sanity specs ran")
	t.Logf("csi-sanity: %d passed", ran)
}
