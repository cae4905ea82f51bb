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
	rejectedFlag = constants.RunDir + "/refused"
	ledDir       = "/sys/class/leds"
	// ledStatusTimeout limits each status request to antlerd.
	ledStatusTimeout = 2 * time.Second
)

// condition returns the condition to show. It queries antlerd unless the configuration was rejected or does not load.
func condition(ctx context.Context, rejected string, load func() (*config.Config, error), client antlerv1.ClusterServiceClient) led.Condition {
	if _, err := os.Stat(rejected); err == nil {
		return led.Rejected
	}

	cfg, err := load()
	if err != nil {
		return led.Unhealthy
	}

	ctx, cancel := context.WithTimeout(ctx, ledStatusTimeout)
	defer cancel()

	reply, err := client.GetStatus(ctx, &antlerv1.GetStatusRequest{})
	if err != nil || health.NodeProblem(reply.GetCluster(), cfg.Node.Name) != "" {
		return led.Unhealthy
	}

	return led.Healthy
}

// ShowLED signals the node's condition on the activity LED until ctx is done. It does nothing on a board without one.
func ShowLED(ctx context.Context, load func() (*config.Config, error)) error {
	activityLED, err := led.Find(ledDir)
	if err != nil || activityLED == nil {
		return err
	}

	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	client := antlerv1.NewClusterServiceClient(conn)

	return activityLED.Show(ctx, func(ctx context.Context) led.Condition {
		return condition(ctx, rejectedFlag, load, client)
	}, wait.Sleep)
}
