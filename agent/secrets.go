package agent

import (
	"context"
	"fmt"
	"sync"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// secretStore holds the secrets and configs of this node's tasks. They are in memory only. After a restart of the agent
// they come with the leader's first complete list, and tasks that need them wait for it.
type secretStore struct {
	mu       sync.Mutex                 // guards all fields below
	secrets  map[string]*cluster.Secret // by id
	configs  map[string]*cluster.Config // by id
	complete bool                       // a complete list has arrived since the agent started
	changed  chan struct{}              // closed and replaced after every update
}

var _ docker.Payloads = (*secretStore)(nil)

func newSecretStore() *secretStore {
	return &secretStore{
		secrets: map[string]*cluster.Secret{},
		configs: map[string]*cluster.Config{},
		changed: make(chan struct{}),
	}
}

// update uses what the leader sent. Call it before the tasks of the same message are started.
func (s *secretStore) update(a *protocol.Assignments) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.Complete {
		clear(s.secrets)
		clear(s.configs)
		s.complete = true
	}
	for _, secret := range a.Secrets {
		s.secrets[secret.ID] = secret
	}
	for _, config := range a.Configs {
		s.configs[config.ID] = config
	}
	for _, id := range a.RemoveSecrets {
		delete(s.secrets, id)
	}
	for _, id := range a.RemoveConfigs {
		delete(s.configs, id)
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// Secret implements docker.Payloads.
func (s *secretStore) Secret(ctx context.Context, id string) (*cluster.Secret, error) {
	return waitForObject(ctx, s, s.secrets, cluster.KindSecret, id)
}

// Config implements docker.Payloads.
func (s *secretStore) Config(ctx context.Context, id string) (*cluster.Config, error) {
	return waitForObject(ctx, s, s.configs, cluster.KindConfig, id)
}

// waitForObject returns an object of a table, and waits for it until a complete list has arrived. The leader sends the
// secrets and configs of a task no later than the task. So an object that is missing after that does not exist.
func waitForObject[T any](
	ctx context.Context,
	s *secretStore,
	table map[string]*T,
	k cluster.Kind,
	id string,
) (*T, error) {
	for {
		s.mu.Lock()
		object, complete, changed := table[id], s.complete, s.changed
		s.mu.Unlock()
		switch {
		case object != nil:
			return object, nil
		case complete:
			return nil, fmt.Errorf("%s %s not found: the managers did not send it to this node; if new tasks fail "+
				"too, check that 'miniswarm %s ls' lists this ID, or give the service another %s", k, id, k, k)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
