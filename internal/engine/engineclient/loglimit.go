package engineclient

import (
	"context"
	"maps"
	"sync"

	"github.com/docker/docker/api/types/container"
)

// jsonFile is the engine's default log driver, and the only one that fills a disk without a limit.
const jsonFile = "json-file"

// logLimit is the limit that Docker's driver "local" has by default.
var logLimit = map[string]string{"max-size": "20m", "max-file": "5"}

// LimitLogs returns an engine that turns on log rotation for new containers, unless the container or the engine's
// settings choose a size or another driver. epoch numbers the engine's event streams; see docker.Watcher.Epoch.
//
// An engine does not tell its log options, except in a container that it has created. So the first container after
// each start of the engine or the agent is inspected, and created again if it needs the limit.
func LimitLogs(e Engine, epoch func() uint64) Engine {
	return &logLimiter{Engine: e, epoch: epoch, results: map[string]trialResult{}, trials: map[string]string{}}
}

type logLimiter struct {
	Engine
	epoch func() uint64

	mu      sync.Mutex
	results map[string]trialResult // by the driver that a container names, "" for none; guarded by mu
	// trials has the ids of containers that may lack the limit and could not be removed, by name; guarded by mu.
	trials map[string]string
}

// trialResult records the engine's log defaults, as seen in a trial container that was created without a size limit.
type trialResult struct {
	epoch     uint64
	unlimited bool
}

func (l *logLimiter) Create(ctx context.Context, c *Container) (string, error) {
	asked := c.Host.LogConfig
	choosesOtherDriver := asked.Type != "" && asked.Type != jsonFile
	if choosesOtherDriver || choosesSize(asked) {
		return l.Engine.Create(ctx, c)
	}
	epoch := l.epoch()
	l.mu.Lock()
	result, left := l.results[asked.Type], l.trials[c.Name]
	l.mu.Unlock()
	if left != "" {
		if err := l.discard(ctx, c.Name, left); err != nil {
			return "", err
		}
	}
	if epoch == 0 || result.epoch != epoch {
		id, unlimited, err := l.try(ctx, c)
		if err != nil {
			return "", err
		}
		result = trialResult{epoch, unlimited}
		l.mu.Lock()
		l.results[asked.Type] = result
		l.mu.Unlock()
		if !unlimited {
			return id, nil
		}
	}
	if result.unlimited {
		c = withLogLimit(c)
	}
	return l.Engine.Create(ctx, c)
}

// try creates a container, and removes it again if its log would have no limit.
func (l *logLimiter) try(ctx context.Context, c *Container) (id string, unlimited bool, err error) {
	if id, err = l.Engine.Create(ctx, c); err != nil {
		return "", false, err
	}
	have, err := l.Inspect(ctx, id)
	if err != nil {
		_ = l.discard(ctx, c.Name, id) // the next attempt repeats it
		return "", false, err
	}
	if h := have.HostConfig; h == nil || h.LogConfig.Type != jsonFile || choosesSize(h.LogConfig) {
		return id, false, nil
	}
	return "", true, l.discard(ctx, c.Name, id)
}

// discard removes a trial container, or notes it for the next attempt, which would otherwise take it over as it is.
func (l *logLimiter) discard(ctx context.Context, name, id string) error {
	err := l.Remove(ctx, id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.trials, name); err != nil {
		l.trials[name] = id
	}
	return err
}

func choosesSize(log container.LogConfig) bool {
	return log.Config["max-size"] != "" || log.Config["max-file"] != ""
}

func withLogLimit(c *Container) *Container {
	limited := *c
	limited.Host.LogConfig.Config = map[string]string{}
	maps.Copy(limited.Host.LogConfig.Config, c.Host.LogConfig.Config)
	maps.Copy(limited.Host.LogConfig.Config, logLimit)
	return &limited
}
