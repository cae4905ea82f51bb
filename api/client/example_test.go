package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
)

// Connect to the first node that responds, make a call, and match the error by its reason code.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), client.CallTimeout)
	defer cancel()

	c, err := client.Load("home/admin.yaml")
	if err != nil {
		log.Fatal(err)
	}

	conn, err := c.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	reply, err := antlerv1.NewVolumeServiceClient(conn).Get(ctx, &antlerv1.VolumeServiceGetRequest{Name: "photos"})

	switch {
	case client.HasReason(err, "VOLUME_NOT_FOUND"):
		fmt.Println("no such volume")
	case err != nil:
		details := client.DecodeError(err)
		fmt.Println(details.Reason, details.Message, details.Hints)
	default:
		fmt.Println(reply.GetVolume().GetPath())
	}
}

// Apply new configuration files, one node at a time.
func ExampleClient_Configure() {
	c, err := client.Load("home/admin.yaml")
	if err != nil {
		log.Fatal(err)
	}

	var configs []client.NodeConfig

	for _, node := range []string{"n1", "n2", "n3"} {
		content, err := os.ReadFile("home/" + node + ".yaml")
		if err != nil {
			log.Fatal(err)
		}

		configs = append(configs, client.NodeConfig{Node: node, Content: content})
	}

	var options client.ConfigureOptions

	options.OnProgress = func(p client.Progress) {
		if p.Stage == client.StageWaiting {
			log.Printf("%s is waiting: %s", p.Node, p.Detail)
		}
	}

	err = c.Configure(context.Background(), configs, options)
	if err != nil {
		log.Fatal(client.DecodeError(err).Message)
	}
}
