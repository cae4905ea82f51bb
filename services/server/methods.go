package server

import (
	"context"
	"fmt"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/services/operations/apierror"
)

// route selects the node on which a method runs.
type route int

const (
	// anyNode is the node that receives the call, or the one that the call's metadata names.
	anyNode route = iota
	// activeNode is the node with the active master.
	activeNode
)

// policy defines the role that may call a method, and where the method runs.
type policy struct {
	role  Role
	route route
}

// methodPolicies is the access table of the API. A method without a policy here or in servicePolicies is denied, so a
// new method cannot be called until it has one.
func methodPolicies() map[string]policy {
	return map[string]policy{
		antlerv1.ClusterService_GetStatus_FullMethodName:         {RoleReader, anyNode},
		antlerv1.ClusterService_WatchEvents_FullMethodName:       {RoleReader, anyNode},
		antlerv1.ClusterService_Switchover_FullMethodName:        {RoleAdmin, anyNode},
		antlerv1.ClusterService_Failover_FullMethodName:          {RoleAdmin, anyNode},
		antlerv1.ClusterService_ReplaceNode_FullMethodName:       {RoleAdmin, anyNode},
		antlerv1.ClusterService_ChangeVoters_FullMethodName:      {RoleAdmin, anyNode},
		antlerv1.ClusterService_SetTiming_FullMethodName:         {RoleAdmin, anyNode},
		antlerv1.ClusterService_MoveReplica_FullMethodName:       {RoleAdmin, activeNode},
		antlerv1.ClusterService_ResolveSplitBrain_FullMethodName: {RoleAdmin, anyNode},

		antlerv1.VolumeService_Get_FullMethodName:          {RoleReader, activeNode},
		antlerv1.VolumeService_List_FullMethodName:         {RoleReader, activeNode},
		antlerv1.VolumeService_ListArchived_FullMethodName: {RoleReader, activeNode},
		antlerv1.VolumeService_Create_FullMethodName:       {RoleAdmin, activeNode},
		antlerv1.VolumeService_Adopt_FullMethodName:        {RoleAdmin, activeNode},
		antlerv1.VolumeService_Expand_FullMethodName:       {RoleAdmin, activeNode},
		antlerv1.VolumeService_Modify_FullMethodName:       {RoleAdmin, activeNode},
		antlerv1.VolumeService_Clone_FullMethodName:        {RoleAdmin, activeNode},
		antlerv1.VolumeService_Purge_FullMethodName:        {RoleAdmin, activeNode},
		antlerv1.VolumeService_Delete_FullMethodName:       {RoleAdmin, activeNode},
		antlerv1.VolumeService_Undelete_FullMethodName:     {RoleAdmin, activeNode},
		antlerv1.VolumeService_Release_FullMethodName:      {RoleAdmin, activeNode},

		antlerv1.TrashService_GetRetained_FullMethodName:  {RoleReader, activeNode},
		antlerv1.TrashService_ListTrash_FullMethodName:    {RoleAdmin, activeNode},
		antlerv1.TrashService_RestoreTrash_FullMethodName: {RoleAdmin, activeNode},
		antlerv1.TrashService_PurgeTrash_FullMethodName:   {RoleAdmin, activeNode},

		antlerv1.SnapshotService_ListSnapshots_FullMethodName:   {RoleReader, activeNode},
		antlerv1.SnapshotService_ListSchedules_FullMethodName:   {RoleReader, activeNode},
		antlerv1.SnapshotService_CreateSnapshot_FullMethodName:  {RoleAdmin, activeNode},
		antlerv1.SnapshotService_DeleteSnapshot_FullMethodName:  {RoleAdmin, activeNode},
		antlerv1.SnapshotService_RestoreSnapshot_FullMethodName: {RoleAdmin, activeNode},
		antlerv1.SnapshotService_SetSchedule_FullMethodName:     {RoleAdmin, activeNode},
		antlerv1.SnapshotService_DeleteSchedule_FullMethodName:  {RoleAdmin, activeNode},

		// The driver's capabilities are the same on every node.
		csi.Controller_ControllerGetCapabilities_FullMethodName:           {RoleAdmin, anyNode},
		csi.GroupController_GroupControllerGetCapabilities_FullMethodName: {RoleAdmin, anyNode},

		antlerv1.ExportService_ListExports_FullMethodName:  {RoleReader, activeNode},
		antlerv1.ExportService_CreateExport_FullMethodName: {RoleAdmin, activeNode},
		antlerv1.ExportService_DeleteExport_FullMethodName: {RoleAdmin, activeNode},

		antlerv1.MetadataService_ListSources_FullMethodName: {RoleReader, anyNode},
		antlerv1.MetadataService_Fetch_FullMethodName:       {RoleAdmin, anyNode},
		antlerv1.MetadataService_Restore_FullMethodName:     {RoleAdmin, anyNode},

		antlerv1.ImportService_Upload_FullMethodName:     {RoleAdmin, anyNode},
		antlerv1.ImportService_ListChunks_FullMethodName: {RoleAdmin, anyNode},
		antlerv1.ImportService_Import_FullMethodName:     {RoleAdmin, anyNode},

		// Listing claims each unused device for a moment, so it is not for readers.
		antlerv1.DiskService_ListDisks_FullMethodName: {RoleAdmin, anyNode},
		antlerv1.DiskService_WipeDisk_FullMethodName:  {RoleAdmin, anyNode},
		antlerv1.DiskService_DrainDisk_FullMethodName: {RoleAdmin, anyNode},

		antlerv1.DiskService_ListChunkStores_FullMethodName: {RoleReader, anyNode},

		antlerv1.NodeService_ListServices_FullMethodName:  {RoleReader, anyNode},
		antlerv1.NodeService_StreamLogs_FullMethodName:    {RoleReader, anyNode},
		antlerv1.NodeService_GetResources_FullMethodName:  {RoleReader, anyNode},
		antlerv1.NodeService_GetSystem_FullMethodName:     {RoleReader, anyNode},
		antlerv1.NodeService_Upgrade_FullMethodName:       {RoleAdmin, anyNode},
		antlerv1.NodeService_Configure_FullMethodName:     {RoleAdmin, anyNode},
		antlerv1.NodeService_GetKubeconfig_FullMethodName: {RoleAdmin, anyNode},
		antlerv1.NodeService_SetKubeconfig_FullMethodName: {RoleAdmin, anyNode},

		antlerv1.NodeService_ListNodes_FullMethodName:       {RoleReader, anyNode},
		antlerv1.NodeService_Power_FullMethodName:           {RoleAdmin, anyNode},
		antlerv1.NodeService_ShutdownCluster_FullMethodName: {RoleAdmin, anyNode},

		antlerv1.NodeService_InterruptChunkAccess_FullMethodName: {RoleNode, anyNode},
	}
}

// servicePolicies apply to all methods of a service that have no entry in methodPolicies.
func servicePolicies() map[string]policy {
	return map[string]policy{
		"antler.v1.PeerService":                    {RoleNode, anyNode},
		"csi.v1.Identity":                          {RoleAdmin, anyNode},
		"csi.v1.Node":                              {RoleAdmin, anyNode},
		"csi.v1.Controller":                        {RoleAdmin, activeNode},
		"csi.v1.GroupController":                   {RoleAdmin, activeNode},
		"grpc.health.v1.Health":                    {RoleReader, anyNode},
		"grpc.reflection.v1.ServerReflection":      {RoleReader, anyNode},
		"grpc.reflection.v1alpha.ServerReflection": {RoleReader, anyNode},
	}
}

// authorize returns the method's route, or an error if the caller may not call it.
func authorize(caller Caller, fullMethod string) (route, error) {
	row, known := methodPolicies()[fullMethod]
	if !known {
		service, _, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
		row = servicePolicies()[service]
	}

	if row.role != RoleNone && roleAllows(caller.Role, row.role) {
		return row.route, nil
	}

	name := fullMethod[strings.LastIndex(fullMethod, "/")+1:]

	return anyNode, apierror.New(codes.PermissionDenied, reasons.Role,
		fmt.Sprintf("%s (%s) may not call %s", caller.Name, describeRole(caller.Role), name),
		roleHint(row.role))
}

// roleAllows reports whether a role includes the one that is needed. An administrator may also read. So may a node, to
// collect the cluster's status; a call that it forwards carries the original caller's role instead.
func roleAllows(has, needs Role) bool {
	return has == needs || needs == RoleReader && (has == RoleAdmin || has == RoleNode)
}

func describeRole(role Role) string {
	if role == RoleNone {
		return "no role in the certificate"
	}

	return "role " + string(role)
}

func roleHint(needs Role) string {
	switch needs {
	case RoleAdmin:
		return "use the admin.yaml from `antlerctl gen config`"
	case RoleReader:
		return "use a certificate from `antlerctl gen config` or `antlerctl gen cert`"
	default:
		return "only nodes of the cluster may call this method"
	}
}

// withCaller returns a context that carries the caller.
func withCaller(ctx context.Context, caller Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, caller)
}
