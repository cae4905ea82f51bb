package lab

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	antlerv1 "antler/api/antler/v1"
)

// VolumeWorkload creates volumes through the API, one after another, so it needs no agent in the machines. Each volume
// takes several MooseFS metadata operations, and the API's response is the acknowledgement.
type VolumeWorkload struct {
	mu           sync.Mutex
	acknowledged []string
	longest      time.Duration

	cancel context.CancelFunc
	done   chan struct{}
}

// createTimeout bounds one call. Creating a volume takes about 3 s on three Talos nodes that share two processors, and
// several times that while one of them boots.
const createTimeout = 20 * time.Second

// maxThinkTime limits the pause after a call, which is twice as long as the call. Without a pause, the workload takes
// the active node's only CPU, and Talos then needs minutes to restart a service.
const maxThinkTime = 10 * time.Second

// retryDelay is the pause after all nodes have refused a call. Each call costs them a TLS handshake, which delays a node
// that is restarting antlerd.
const retryDelay = 3 * time.Second

// StartVolumeWorkload creates volumes whose names start with prefix, until Stop is called or ctx is done.
func (c *Cluster) StartVolumeWorkload(ctx context.Context, prefix string) *VolumeWorkload {
	ctx, cancel := context.WithCancel(ctx)
	m := &VolumeWorkload{cancel: cancel, done: make(chan struct{})}

	go func() {
		defer close(m.done)

		for i := 0; ctx.Err() == nil; i++ {
			name := fmt.Sprintf("%s-%04d", prefix, i)
			begun := time.Now()

			if !c.createWithRetry(ctx, name) {
				return
			}

			took := time.Since(begun)
			m.record(name, took)

			select {
			case <-ctx.Done():
			case <-time.After(min(2*took, maxThinkTime)):
			}
		}
	}()

	return m
}

// createWithRetry tries the nodes in turn until one acknowledges the volume. It returns false if ctx is done first.
func (c *Cluster) createWithRetry(ctx context.Context, name string) bool {
	for ctx.Err() == nil {
		for _, via := range c.Machines {
			if via.On() && c.createOnce(ctx, via, name) == nil {
				return true
			}
		}

		select {
		case <-ctx.Done():
		case <-time.After(retryDelay):
		}
	}

	return false
}

func (c *Cluster) createOnce(ctx context.Context, via *Machine, name string) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()

	conn, err := c.Dial(via)
	if err != nil {
		return err
	}
	defer conn.Close()

	_, err = antlerv1.NewVolumeServiceClient(conn).Create(ctx, &antlerv1.VolumeServiceCreateRequest{Name: name, SizeBytes: 1 << 30})

	return err
}

func (m *VolumeWorkload) record(name string, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.acknowledged = append(m.acknowledged, name)
	m.longest = max(m.longest, took)
}

// Count returns the number of acknowledged volumes so far.
func (m *VolumeWorkload) Count() int {
	m.mu.Lock()
	defer m.mu.Unlock()

	return len(m.acknowledged)
}

// AwaitMore waits until that many more volumes have been acknowledged.
func (m *VolumeWorkload) AwaitMore(ctx context.Context, more int) error {
	for want := m.Count() + more; m.Count() < want; {
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %d acknowledged volumes: %w: %d so far", want, ctx.Err(), m.Count())
		case <-time.After(100 * time.Millisecond):
		}
	}

	return nil
}

// Stop stops the workload. It returns the acknowledged volumes and the longest wait for an acknowledgement.
func (m *VolumeWorkload) Stop() ([]string, time.Duration) {
	m.cancel()
	<-m.done

	return m.acknowledged, m.longest
}

// MissingVolumes returns those of the volumes that the cluster does not list.
func (c *Cluster) MissingVolumes(ctx context.Context, via *Machine, volumes []string) ([]string, error) {
	conn, err := c.Dial(via)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	response, err := antlerv1.NewVolumeServiceClient(conn).List(ctx, &antlerv1.VolumeServiceListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list volumes to check %d of them: %w", len(volumes), err)
	}

	listed := map[string]bool{}
	for _, volume := range response.GetVolumes() {
		listed[volume.GetName()] = true
	}

	return slices.DeleteFunc(slices.Clone(volumes), func(name string) bool { return listed[name] }), nil
}
