package csidriver

import (
	"context"
	"path/filepath"
	"sync/atomic"

	"go.uber.org/zap"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// RegistrationServer registers the driver with kubelet. Kubelet watches a directory for sockets, queries each for its
// plugin information, and then calls the driver on the CSI socket.
type RegistrationServer struct {
	registerapi.UnimplementedRegistrationServer

	// KubeletDir is kubelet's directory.
	KubeletDir string
	Logger     *zap.Logger

	// rejected is set when kubelet fails to register the driver. Kubelet does not retry until it sees a new socket.
	// Registration fails if kubelet has just started and does not know its Node object yet.
	rejected atomic.Bool
}

// SocketPath returns the path of the CSI socket below kubelet's directory.
func SocketPath(kubelet string) string {
	return filepath.Join(kubelet, "plugins", DriverName, "csi.sock")
}

// RegistrationPath returns the path of the socket through which kubelet discovers the driver.
func RegistrationPath(kubelet string) string {
	return filepath.Join(kubelet, "plugins_registry", DriverName+"-reg.sock")
}

// GetInfo implements registerapi.RegistrationServer.
func (r *RegistrationServer) GetInfo(context.Context, *registerapi.InfoRequest) (*registerapi.PluginInfo, error) {
	return &registerapi.PluginInfo{
		Type: registerapi.CSIPlugin, Name: DriverName, Endpoint: SocketPath(r.KubeletDir), SupportedVersions: []string{"1.0.0"},
	}, nil
}

// NotifyRegistrationStatus implements registerapi.RegistrationServer.
func (r *RegistrationServer) NotifyRegistrationStatus(_ context.Context, s *registerapi.RegistrationStatus) (*registerapi.RegistrationStatusResponse, error) {
	if s.GetPluginRegistered() {
		r.Logger.Info("kubelet registered the CSI driver", zap.String("driver", DriverName))
	} else {
		r.rejected.Store(true)
		r.Logger.Error("kubelet rejected the CSI driver, will retry registration", zap.String("driver", DriverName), zap.String("reason", s.GetError()))
	}

	return &registerapi.RegistrationStatusResponse{}, nil
}
