package appliance

import (
	"context"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/services/health"
	"antler/services/host/wait"
	"antler/services/platform/appliance/led"
)

const (
	// rejectedFlag exists if antler.yaml was rejected during this boot.
	refusedFlag = constants.RunDir + "/refused"
	lights      = "/sys/class/leds"
	// ledStatusTimeout limits each status request to antlerd.
	ledAnswer = 2 * time.Second
)

// condition returns the condition to show. It queries antlerd unless the configuration was rejected or does not load.
func condition(ctx context.Context, refused string, load func() (*config.Config, error), client antlerv1.ClusterServiceClient) led.Condition {
	if _, err := os.Stat(refused); err == nil {
		return led.Refused
	}

	cfg, err := load()
	if err != nil {
		return led.Unhealthy
	}

	ctx, cancel := context.WithTimeout(ctx, ledAnswer)
	defer cancel()

	reply, err := client.GetStatus(ctx, &antlerv1.GetStatusRequest{})
	if err != nil || health.NodeProblem(reply.GetCluster(), cfg.Node.Name) != "" {
		return led.Unhealthy
	}

	return led.Healthy
}

// ShowLED signals the node's condition on the activity LED until ctx is done. It does nothing on a board without one.
func ShowLED(ctx context.Context, load func() (*config.Config, error)) error {
	light, err := led.Find(lights)
	if err != nil || light == nil {
		return err
	}

	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	client := antlerv1.NewClusterServiceClient(conn)

	return light.Show(ctx, func(ctx context.Context) led.Condition {
		return condition(ctx, refusedFlag, load, client)
	}, wait.Sleep)
}
