package operations

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/services/health"
	"antler/services/mfs/protocol"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// Exports stores the exports, and lists the master's sessions.
type Exports interface {
	CreateExport(ctx context.Context, spec volume.ExportSpec, operator string) (volume.Export, error)
	ListExports(ctx context.Context) ([]volume.Export, error)
	DeleteExport(ctx context.Context, export volume.Export, operator string) error
	SessionRoots(ctx context.Context) ([]protocol.SessionRoot, error)
}

// CreateExport creates an export, and returns its password.
func (r *Runner) CreateExport(ctx context.Context, operator string, request *antlerv1.CreateExportRequest) (*antlerv1.CreateExportResponse, error) {
	view, err := r.view(ctx, "create the export")
	if err != nil {
		return nil, err
	}

	master, err := config.FloatingIPv4(view.Cluster)
	if err != nil {
		return nil, apierror.Wrap(err, "create the export")
	}

	spec, err := exportSpec(r.options.Config.Cluster, request)
	if err != nil {
		return nil, err
	}

	if err := checkExportSupport(view); err != nil {
		return nil, err
	}

	export, err := r.options.Exports.CreateExport(ctx, spec, operator)
	if errors.Is(err, volume.ErrExists) {
		return nil, apierror.New(codes.AlreadyExists, reasons.ExportExists, err.Error(),
			"choose another name, or run `antlerctl export delete "+spec.Name+"` first")
	}

	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.CreateExportResponse{Export: exportToAPI(export, master, nil), Password: spec.Password}, nil
}

// exportSpec applies the defaults. The store validates the result.
func exportSpec(cluster config.Cluster, request *antlerv1.CreateExportRequest) (volume.ExportSpec, error) {
	spec := volume.ExportSpec{
		Name: request.GetName(), Volume: request.GetVolume(), Path: request.GetPath(), ReadOnly: request.GetReadOnly(),
		Networks: request.GetNetworks(), Password: cmp.Or(request.GetPassword(), rand.Text()),
	}

	if slices.Contains([]string{cluster.Password, cluster.AdminPassword, cluster.ChunkserverSecret}, spec.Password) {
		return spec, apierror.BadField("password", "is one of the cluster's own, which open every volume: choose another")
	}

	for _, network := range cluster.Networks {
		if len(request.GetNetworks()) == 0 && network.Addr().Is4() {
			spec.Networks = append(spec.Networks, network.Masked().String())
		}
	}

	return spec, nil
}

// checkExportSupport fails if a failover could lock the export's clients out. The only release without exports is also
// the one without timing profiles, and a recorded profile shows that every voter supported it when it was last seen.
func checkExportSupport(view health.View) error {
	for _, member := range view.ReplicaNodes() {
		node := view.Reports[member.Name]

		switch {
		case member.Name == view.Self, len(node.Report.Profiles) > 0:
		case node.Alive:
			return apierror.Precondition(reasons.ExportsUnsupported,
				fmt.Sprintf("create the export: %s can become active, and it or the Raft leader is too old for exports", member.Name), "upgrade every node first")
		case view.Authority.TimingProfile == "":
			return apierror.Precondition(reasons.ExportsUnsupported,
				fmt.Sprintf("create the export: %s can become active, but is unreachable and may be too old for exports", member.Name), "bring it back first")
		}
	}

	return nil
}

// ListExports returns the exports with their clients.
func (r *Runner) ListExports(ctx context.Context) (*antlerv1.ListExportsResponse, error) {
	all, err := r.options.Exports.ListExports(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	described, err := r.describeExports(ctx, all...)
	if err != nil {
		return nil, err
	}

	return &antlerv1.ListExportsResponse{Exports: described}, nil
}

// DeleteExport returns an export with its clients, and deletes it if the request confirms that.
func (r *Runner) DeleteExport(ctx context.Context, operator string, request *antlerv1.DeleteExportRequest) (*antlerv1.DeleteExportResponse, error) {
	all, err := r.options.Exports.ListExports(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	i := slices.IndexFunc(all, func(e volume.Export) bool { return e.Name == request.GetName() })
	if i < 0 {
		return nil, apierror.New(codes.NotFound, reasons.ExportNotFound, fmt.Sprintf("export %.100q does not exist", request.GetName()),
			"`antlerctl export list` lists the exports")
	}

	described, err := r.describeExports(ctx, all[i])
	if err != nil {
		return nil, err
	}

	if request.GetConfirm() {
		if err := r.options.Exports.DeleteExport(ctx, all[i], operator); err != nil {
			return nil, apierror.Wrap(err, "")
		}
	}

	return &antlerv1.DeleteExportResponse{Export: described[0], Done: request.GetConfirm()}, nil
}

func (r *Runner) describeExports(ctx context.Context, exports ...volume.Export) ([]*antlerv1.Export, error) {
	master, err := config.FloatingIPv4(r.options.Config.Cluster)
	if err != nil {
		return nil, apierror.Wrap(err, "list exports")
	}

	sessions, err := r.options.Exports.SessionRoots(ctx)
	if err != nil {
		return nil, apierror.Wrap(fmt.Errorf("%w: %w", volume.ErrUnavailable, err), "list the clients")
	}

	var out []*antlerv1.Export

	for _, export := range exports {
		out = append(out, exportToAPI(export, master, sessions))
	}

	return out, nil
}

// exportMountOptions make a client behave like a node's mount: it waits a day for a master instead of two minutes,
// reports permanent errors at once, and flushes on close.
const exportMountOptions = "mfsioretries=8640,mfserroronnospace,mfserroronlostchunk,mfsfsyncmintime=0"

func exportToAPI(e volume.Export, master netip.Addr, sessions []protocol.SessionRoot) *antlerv1.Export {
	out := &antlerv1.Export{
		Name: e.Name, Volume: e.Volume, Path: e.Path, ReadOnly: e.ReadOnly, Networks: e.Networks, Created: health.Timestamp(e.Created),
		Missing: e.Missing, MountPoint: "/mnt/" + e.Name, PasswordFile: "/etc/mfs/" + e.Name + ".password",
	}

	out.MountCommand = fmt.Sprintf("mfsmount %s -H %s -S '%s' -o mfspassfile=%s,%s",
		out.MountPoint, master, strings.ReplaceAll(e.Path, "'", `'\''`), out.PasswordFile, exportMountOptions)

	for _, session := range sessions {
		if session.Export == e.ID && session.Connected {
			out.Clients = append(out.Clients, &antlerv1.ExportClient{Address: session.Address.String(), MountPoint: strings.ToValidUTF8(session.Path, "?")})
		}
	}

	return out
}
