// Package daemon assembles antlerd: it builds the services, connects them, runs them and shuts them down in order.
//
// It is the only package that imports every service. Services exchange state through the resources in api/resources.
// Calls that must not wait for a controller's queue are connected here as callbacks: self-fencing, the client gate,
// the lifetime of the floating address, and snapshot quiescing.
package daemon
