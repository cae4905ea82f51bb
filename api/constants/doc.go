// Package constants defines the ports, paths, limits and build version that antlerd, antlerctl and the image builders
// share. Running nodes and their on-disk state depend on the ports and paths, so those must not change.
package constants
