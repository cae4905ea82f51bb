package constants

// Version is the output of `git describe` for this build. The linker sets it.
var Version = "dev"
