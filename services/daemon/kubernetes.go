package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/google/uuid"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/services/containers"
	"antler/services/kubernetes/csidriver"
	"antler/services/kubernetes/provisioner"
	"antler/services/mfs/protocol"
	"antler/services/moosefs"
	"antler/services/volume"
)

// registerCSI adds the CSI driver to the API. Every node has the controller service; the API forwards its calls to the
// active node.
func (d *antlerd) registerCSI(registrar grpc.ServiceRegistrar) {
	if !d.config.Cluster.Kubernetes.Enabled {
		return
	}

	cluster := d.config.Cluster

	csi.RegisterIdentityServer(registrar, &csidriver.IdentityServer{Version: constants.Version})
	csi.RegisterControllerServer(registrar, d.csiController())
	csi.RegisterGroupControllerServer(registrar, &csidriver.GroupControllerServer{Server: d.csiController()})

	if !d.servesKubelet() {
		return
	}

	// The client connects lazily to this node's own API, which forwards to the active node.
	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		d.logger.Error("start the CSI node service", zap.Error(err))

		return
	}

	remote := csidriver.RemoteClient{Client: csi.NewControllerClient(conn)}
	node := &csidriver.NodeServer{
		Name: d.config.Node.Name, Cluster: cluster.ID, Password: cluster.Password, KubeletDir: cluster.Kubernetes.KubeletRoot(), MaxVolumes: cluster.Kubernetes.MaxVolumes,
		Reader: d.readOnlyStore(), Mounter: csidriver.NewHostMounter(cluster.Kubernetes.KubeletRoot(), constants.MountPath, constants.VolumeMountDir),
		VolumeMounts: d.mounts, Attacher: remote,
	}
	d.orphans = &csidriver.OrphanCollector{Node: node, Volumes: remote, Logger: d.logger}

	csi.RegisterNodeServer(registrar, node)
}

func (d *antlerd) csiController() *csidriver.ControllerServer {
	cluster := d.config.Cluster

	return &csidriver.ControllerServer{
		Volumes: d.volumeStore(), Cluster: cluster.ID, Nodes: clientNodes(cluster), CheckLease: d.mayChange,
		DefaultCopies: cluster.Storage.Copies, MaxVolumes: cluster.Kubernetes.MaxVolumes, IsDead: d.authority.IsDead,
	}
}

// releaseControllers returns the controller that detaches volumes from dead nodes, if that is enabled.
func (d *antlerd) releaseControllers() []controller.Controller {
	if !d.config.Cluster.Kubernetes.DeadNode.Release {
		return nil
	}

	return []controller.Controller{&csidriver.ReleaseController{
		Volumes: d.volumeStore(), EndSessions: d.endSessions,
		Nodes: clientNodes(d.config.Cluster), IsDead: d.authority.IsDead, Events: d.events,
	}}
}

// podControllers returns the controller that watches the mounts of this node's pods, if they can have volumes.
func (d *antlerd) podControllers() []controller.Controller {
	if !d.servesKubelet() {
		return nil
	}

	dir := d.config.Cluster.Kubernetes.KubeletRoot()

	return []controller.Controller{&csidriver.PodMountController{
		KubeletDir: dir, List: csidriver.NewHostMounter(dir, constants.MountPath, constants.VolumeMountDir).List,
	}}
}

// nodesToTaint returns a function that lists the nodes that need Kubernetes's out-of-service taint, or nil if tainting
// is disabled.
func (d *antlerd) nodesToTaint() func() []string {
	if policy := d.config.Cluster.Kubernetes.DeadNode; !policy.Release || !policy.Taint {
		return nil
	}

	nodes := clientNodes(d.config.Cluster)

	return func() []string {
		return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !d.authority.IsDead(node) })
	}
}

// kubeconfigs returns the kubeconfig files that operators can read and replace on this node.
func (d *antlerd) kubeconfigs() provisioner.Kubeconfigs {
	files := provisioner.Kubeconfigs{Address: d.config.Self().Address}

	if d.config.Node.K3s.Role == config.K3sServer {
		files.K3sPath = constants.K3sKubeconfig
	}

	if d.config.Cluster.Kubernetes.Enabled && d.config.Self().Has(config.RoleMetadata) {
		files.ProvisionerPath = d.config.Kubeconfig()
	}

	return files
}

// provisionerControllers returns the controller that provisions claims, if a kubeconfig is configured.
func (d *antlerd) provisionerControllers() []controller.Controller {
	kubeconfig := d.config.Kubeconfig()
	if !d.config.Cluster.Kubernetes.Enabled || kubeconfig == "" {
		return nil
	}

	counts := &provisioner.Counts{}
	logger := d.logger.With(zap.String("component", "provisioner"))

	return []controller.Controller{&provisioner.Controller{
		Kubeconfig: kubeconfig, Counts: counts, Now: time.Now,
		Start: func(ctx context.Context, epoch uint64) provisioner.Instance {
			return provisioner.Start(ctx, &provisioner.Runner{
				Driver: d.csiController(), CheckLease: d.mayChange, Cluster: d.config.Cluster.ID,
				Node: d.config.Node.Name, Version: constants.Version, Epoch: epoch,
				Kubeconfig: kubeconfig, Counts: counts, Backoff: provisioner.DefaultBackoff(),
				Interval: provisioner.DefaultInterval, Now: time.Now, Logger: logger,
				DeadNodes: d.nodesToTaint(), Emit: func(kind events.Kind, message string) { d.events.Emit(kind, epoch, message) },
				StalePods: d.server.StalePods, RestartStalePods: d.config.Cluster.Kubernetes.RestartStalePods,
			})
		},
	}}
}

// servesKubelet reports whether pods of this node may have volumes.
func (d *antlerd) servesKubelet() bool {
	return d.config.Cluster.Kubernetes.Enabled && d.config.Self().Has(config.RoleClient)
}

func (d *antlerd) kubeletSockets() *csidriver.KubeletSockets {
	return &csidriver.KubeletSockets{
		Registration: &csidriver.RegistrationServer{KubeletDir: d.config.Cluster.Kubernetes.KubeletRoot(), Logger: d.logger},
		Serve:        d.server.Serve,
	}
}

// volumeMounts returns the node's per-volume mounts, including those recorded by the previous antlerd.
func (d *antlerd) volumeMounts(ctx context.Context) *moosefs.VolumeMounts {
	mounts := moosefs.NewVolumeMounts(moosefs.VolumeMounts{
		State: d.state, Dir: constants.VolumeMountDir, Records: constants.VolumeMountRecords, Logs: d.platform.containerPaths.LogDir(),
		Self: d.config.Self().Address, Verify: volume.VerifyMooseFS, Release: containers.UnshareMountpoint,
		Sessions: func(ctx context.Context) ([]protocol.SessionRoot, error) {
			master, err := config.MasterAddress(d.config.Cluster)
			if err != nil {
				return nil, err
			}

			return protocol.Client{Address: master}.SessionRoots(ctx)
		},
	})

	if err := mounts.Restore(ctx); err != nil {
		d.logger.Error("restore the volume mount records; pods may lose a mount", zap.Error(err))
	}

	return mounts
}

// errReadOnly rejects changes through a node's client mount.
var errReadOnly = errors.New("volumes can be changed only on the active node")

// readOnlyStore returns the volumes as seen through this node's client mount.
func (d *antlerd) readOnlyStore() *volume.Store {
	return volume.New(volume.Options{
		Mount: constants.MountPath, Cluster: d.config.Cluster.ID,
		Tools: volume.MooseFSTools{Dir: "/usr/bin"}, Verify: volume.VerifyMooseFS, Now: time.Now, NewID: uuid.NewString,
		MayChange: func() error { return errReadOnly },
	})
}

func clientNodes(cluster config.Cluster) []string {
	var out []string

	for _, member := range cluster.WithRole(config.RoleClient) {
		out = append(out, member.Name)
	}

	return out
}
