// Package server is antlerd's gRPC API and metrics endpoint. It listens on TCP and vsock with mTLS, and on a unix
// socket for root. It authenticates, authorizes and forwards calls; its handlers pass the work to package operations,
// package health or a service.
//
// One table (methods.go) defines which role may call each method, and on which node the method runs. The role is in
// the certificate's Organization; root on the unix socket is an administrator. A call that must run on the active node
// is forwarded with this node's certificate and the original caller's role, so a client may connect to any node.
package server
