package server

import (
	"context"
	"crypto/x509"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"antler/api/config"
	"antler/api/reasons"
	"antler/services/operations/apierror"
)

// Role determines which methods a caller may call.
type Role string

// The roles. RoleNode is for calls between the cluster's nodes.
const (
	RoleNone   Role = ""
	RoleReader Role = "reader"
	RoleAdmin  Role = "admin"
	RoleNode   Role = "node"
)

// Caller is the authenticated identity behind a call.
type Caller struct {
	// Name is the certificate's common name, or "root". It appears in events and the audit log.
	Name string
	Role Role
	// Via is the node that forwarded the call, or empty for a direct call.
	Via string
}

// Request metadata that carries the original caller of a forwarded call. It is trusted only with a node's certificate.
const (
	metadataCaller = "antler-caller"
	metadataRole   = "antler-role"
)

// PeerCredentials is the AuthInfo of a unix socket connection: the peer's UID, as the kernel reports it.
type PeerCredentials struct {
	credentials.CommonAuthInfo
	UID uint32
}

// AuthType implements credentials.AuthInfo.
func (PeerCredentials) AuthType() string { return "SO_PEERCRED" }

// authenticate returns the caller. On the unix socket it accepts only the UID root, as an administrator.
func authenticate(ctx context.Context, root uint32) (Caller, error) {
	p, found := peer.FromContext(ctx)
	if !found {
		return Caller{}, unauthenticated()
	}

	switch info := p.AuthInfo.(type) {
	case PeerCredentials:
		if info.UID != root {
			return Caller{}, unauthenticated()
		}

		return Caller{Name: "root", Role: RoleAdmin}, nil
	case credentials.TLSInfo:
		chains := info.State.VerifiedChains
		if len(chains) == 0 || len(chains[0]) == 0 {
			return Caller{}, unauthenticated()
		}

		return originalCaller(ctx, callerFromCertificate(chains[0][0])), nil
	default:
		return Caller{}, unauthenticated()
	}
}

func unauthenticated() error {
	return apierror.New(codes.Unauthenticated, reasons.NoIdentity, "the caller is not authenticated",
		"use a client certificate of this cluster's CA, or the unix socket as root")
}

// callerFromCertificate returns the caller that a verified certificate identifies.
func callerFromCertificate(cert *x509.Certificate) Caller {
	caller := Caller{Name: cert.Subject.CommonName}

	for _, known := range []struct {
		organization string
		role         Role
	}{
		{config.OrganizationNode, RoleNode},
		{config.OrganizationAdmin, RoleAdmin},
		{config.OrganizationReader, RoleReader},
	} {
		if slices.Contains(cert.Subject.Organization, known.organization) {
			caller.Role = known.role

			break
		}
	}

	return caller
}

// originalCaller returns the caller on whose behalf a node forwarded the call, or the given caller if the call was not
// forwarded. A node can act for an administrator or a reader, but never for another node.
func originalCaller(ctx context.Context, caller Caller) Caller {
	if caller.Role != RoleNode {
		return caller
	}

	role := Role(incomingMetadata(ctx, metadataRole))
	if role != RoleAdmin && role != RoleReader {
		return caller
	}

	return Caller{Name: incomingMetadata(ctx, metadataCaller), Role: role, Via: caller.Name}
}

func incomingMetadata(ctx context.Context, key string) string {
	values := metadata.ValueFromIncomingContext(ctx, key)
	if len(values) == 0 {
		return ""
	}

	return strings.TrimSpace(values[0])
}

type callerKey struct{}

// CallerFrom returns the caller of the call that ctx belongs to.
func CallerFrom(ctx context.Context) Caller {
	caller, _ := ctx.Value(callerKey{}).(Caller)

	return caller
}
