// Package report forwards to package authority until the API server has switched to it.
package report

import "antler/services/authority"

// Build is authority.BuildReport.
var Build = authority.BuildReport
