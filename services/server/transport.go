package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"

	"github.com/mdlayher/vsock"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/credentials"

	"antler/api/config"
	"antler/api/constants"
)

// transport authenticates the connections of all listeners: by SO_PEERCRED on a unix socket, and by mTLS otherwise.
type transport struct {
	credentials.TransportCredentials
}

// newTransport returns credentials that present this node's certificate and require a client certificate from the same
// CA.
func newTransport(pki config.PKI) (credentials.TransportCredentials, error) {
	conf, err := mutualTLS(pki)
	if err != nil {
		return nil, err
	}

	return transport{credentials.NewTLS(conf)}, nil
}

func mutualTLS(pki config.PKI) (*tls.Config, error) {
	pair, pool, err := pki.TLSCertificate()
	if err != nil {
		return nil, err
	}

	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{pair},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    pool,
	}, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (t transport) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	local, ok := conn.(*net.UnixConn)
	if !ok {
		return t.TransportCredentials.ServerHandshake(conn)
	}

	info, err := peerCredentials(local)

	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (t transport) Clone() credentials.TransportCredentials {
	return transport{t.TransportCredentials.Clone()}
}

func peerCredentials(conn *net.UnixConn) (credentials.AuthInfo, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("get the unix socket's peer credentials: %w", err)
	}

	var (
		ucred      *unix.Ucred
		sockoptErr error
	)

	err = raw.Control(func(fd uintptr) {
		ucred, sockoptErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err = errors.Join(err, sockoptErr); err != nil {
		return nil, fmt.Errorf("get the unix socket's peer credentials: %w", err)
	}

	return PeerCredentials{
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
		UID:            ucred.Uid,
	}, nil
}

// ListenTCP listens on all addresses, so that the API stays reachable when addresses are added or removed.
func ListenTCP(ctx context.Context, port int) (net.Listener, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		return nil, fmt.Errorf("listen for the API: %w", err)
	}

	return listener, nil
}

// ListenMetrics listens for Prometheus on one address, even if the node does not have that address yet.
func ListenMetrics(ctx context.Context, address netip.Addr) (net.Listener, error) {
	listen := net.ListenConfig{Control: func(_, _ string, conn syscall.RawConn) error {
		// Without IP_FREEBIND, the bind still succeeds if the address exists.
		return conn.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) })
	}}

	listener, err := listen.Listen(ctx, "tcp", netip.AddrPortFrom(address, constants.MetricsPort).String())
	if err != nil {
		return nil, fmt.Errorf("listen for Prometheus: %w", err)
	}

	return listener, nil
}

// ListenUnix listens on a socket that only its owner can open. It removes a stale socket left by a killed antlerd.
func ListenUnix(ctx context.Context, path string) (net.Listener, error) {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}

	err = os.Remove(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}

	listener, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}

	// A client that connects before the chmod is rejected by its UID.
	err = os.Chmod(path, 0o600)
	if err != nil {
		listener.Close()

		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}

	return listener, nil
}

// ListenVsock listens for calls from a virtual machine's host and from the machine itself. If vsock is unavailable,
// the error wraps errors.ErrUnsupported, and the caller should continue without it.
func ListenVsock(port uint32) (net.Listener, error) {
	listener, err := vsock.ListenContextID(unix.VMADDR_CID_ANY, port, nil)
	if err == nil {
		return listener, nil
	}

	for _, missing := range []error{unix.EAFNOSUPPORT, unix.ENODEV, unix.ENOENT, unix.EADDRNOTAVAIL, fs.ErrNotExist} {
		if errors.Is(err, missing) {
			return nil, fmt.Errorf("listen on vsock: %w: %w", errors.ErrUnsupported, err)
		}
	}

	return nil, fmt.Errorf("listen on vsock port %d: %w", port, err)
}
