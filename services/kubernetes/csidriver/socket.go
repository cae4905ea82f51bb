package csidriver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// KubeletSockets maintains the two sockets below kubelet's directory: the CSI socket and the registration socket.
type KubeletSockets struct {
	Registration *RegistrationServer
	// Serve serves CSI calls on a listener until the listener is closed.
	Serve func(net.Listener) error
	// Interval is how often the sockets are checked and recreated: kubelet's directory may appear after antlerd
	// starts, or be emptied. A rejected registration is retried at the same interval. 0 means 10 s.
	Interval time.Duration
}

const socketInterval = 10 * time.Second

// Run serves the sockets until ctx is canceled. It retries errors indefinitely instead of returning them, because
// storage must not depend on kubelet.
func (s *KubeletSockets) Run(ctx context.Context) error {
	interval := s.Interval
	if interval == 0 {
		interval = socketInterval
	}

	server := grpc.NewServer()
	registerapi.RegisterRegistrationServer(server, s.Registration)

	defer server.Stop()

	// Create the CSI socket first: kubelet calls the driver as soon as it discovers it.
	sockets := []*socket{
		{path: SocketPath(s.Registration.KubeletDir), serve: s.Serve},
		{path: RegistrationPath(s.Registration.KubeletDir), serve: server.Serve},
	}

	ticker := time.NewTicker(interval)
	defer ticker.Stop()

	for {
		// Kubelet retries registration only for a new socket.
		if s.Registration.rejected.Swap(false) {
			sockets[1].close()
		}

		for _, sock := range sockets {
			if err := sock.ensure(ctx); err != nil {
				s.Registration.Logger.Warn("failed to listen for kubelet", zap.String("socket", sock.path), zap.Error(err))
			}
		}

		select {
		case <-ctx.Done():
			for _, sock := range sockets {
				sock.close()
			}

			return nil
		case <-ticker.C:
		}
	}
}

// socket is a listener at a path below kubelet's directory.
type socket struct {
	path     string
	serve    func(net.Listener) error
	listener net.Listener
	fileInfo os.FileInfo
	done     chan error
}

// ensure creates the listener unless it is already listening.
func (s *socket) ensure(ctx context.Context) error {
	if s.isListening() {
		return nil
	}

	s.close()

	if err := os.MkdirAll(filepath.Dir(s.path), 0o750); err != nil {
		return err
	}

	// Remove a leftover socket, which kubelet would mistake for an unresponsive driver.
	if err := os.Remove(s.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	listener, err := (&net.ListenConfig{}).Listen(ctx, "unix", s.path)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}

	// Until the chmod, the directory's mode keeps other users from connecting.
	err = os.Chmod(s.path, 0o600)
	if err == nil {
		s.fileInfo, err = os.Lstat(s.path)
	}

	if err != nil {
		_ = listener.Close()

		return err
	}

	s.listener, s.done = listener, make(chan error, 1)

	go func(done chan<- error) { done <- s.serve(listener) }(s.done)

	return nil
}

// isListening reports whether the listener is being served and its socket file is still at path.
func (s *socket) isListening() bool {
	if s.listener == nil {
		return false
	}

	select {
	case <-s.done:
		s.listener = nil

		return false
	default:
	}

	current, err := os.Lstat(s.path)

	return err == nil && os.SameFile(current, s.fileInfo)
}

// close closes the listener. Calls in progress continue.
func (s *socket) close() {
	if s.listener == nil {
		return
	}

	// Closing a listener unlinks its path. Prevent that if the file has been replaced.
	if current, err := os.Lstat(s.path); err != nil || !os.SameFile(current, s.fileInfo) {
		if local, ok := s.listener.(*net.UnixListener); ok {
			local.SetUnlinkOnClose(false)
		}
	}

	_ = s.listener.Close()
	<-s.done
	s.listener = nil
}
