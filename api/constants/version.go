// Package constants carries the version that the build was given.
package constants

// Version of this build: `git describe`, set by the linker.
var Version = "dev"
