package engineclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/docker/docker/api/types/container"
)

// loggingEngine has one container, whose log options it merges with its own as Docker does.
type loggingEngine struct {
	Engine
	defaults container.LogConfig
	has      *container.LogConfig
	created  int
	// failures is how many of the next inspections and removals fail.
	failures int
}

func (e *loggingEngine) Create(_ context.Context, c *Container) (string, error) {
	log := container.LogConfig{Type: cmp.Or(c.Host.LogConfig.Type, e.defaults.Type), Config: map[string]string{}}
	if log.Type == e.defaults.Type {
		maps.Copy(log.Config, e.defaults.Config)
	}
	maps.Copy(log.Config, c.Host.LogConfig.Config)
	if e.has != nil {
		return "", errors.New("the name is in use")
	}
	e.has, e.created = &log, e.created+1
	return "id", nil
}

func (e *loggingEngine) Inspect(context.Context, string) (container.InspectResponse, error) {
	if e.failures--; e.failures >= 0 {
		return container.InspectResponse{}, errors.New("no response")
	}
	base := &container.ContainerJSONBase{HostConfig: &container.HostConfig{LogConfig: *e.has}}
	return container.InspectResponse{ContainerJSONBase: base}, nil
}

func (e *loggingEngine) Remove(context.Context, string) error {
	if e.failures--; e.failures >= 0 {
		return errors.New("no response")
	}
	e.has = nil
	return nil
}

func TestLogLimit(t *testing.T) {
	log := func(driver string, options ...string) container.LogConfig {
		c := container.LogConfig{Type: driver, Config: map[string]string{}}
		for i := 0; i < len(options); i += 2 {
			c.Config[options[i]] = options[i+1]
		}
		return c
	}
	var epoch uint64
	engine := &loggingEngine{}
	limited := LimitLogs(engine, func() uint64 { return epoch })
	for _, step := range []struct {
		name            string
		epoch           uint64
		engine, service container.LogConfig
		want            string
		created         int
	}{
		{"first", 1, log(jsonFile), log(""), "{json-file map[max-file:5 max-size:20m]}", 2},
		{"second", 1, log(jsonFile), log("", "tag", "x"), "{json-file map[max-file:5 max-size:20m tag:x]}", 1},
		{"service's size", 1, log(jsonFile), log("", "max-size", "1g"), "{json-file map[max-size:1g]}", 1},
		{"service's driver", 1, log(jsonFile), log("none"), "{none map[]}", 1},
		{"engine's size", 2, log(jsonFile, "max-size", "1m"), log(""), "{json-file map[max-size:1m]}", 1},
		{"engine's size again", 2, log(jsonFile, "max-size", "1m"), log(""), "{json-file map[max-size:1m]}", 1},
		{"engine's driver", 3, log("journald"), log(""), "{journald map[]}", 1},
		{"not the engine's driver", 3, log("journald"), log(jsonFile), "{json-file map[max-file:5 max-size:20m]}", 2},
		{"no events", 0, log(jsonFile), log(""), "{json-file map[max-file:5 max-size:20m]}", 2},
		{"restart without events", 0, log("journald"), log(""), "{journald map[]}", 1},
	} {
		epoch, *engine = step.epoch, loggingEngine{defaults: step.engine}
		id, err := limited.Create(t.Context(), &Container{Host: container.HostConfig{LogConfig: step.service}})
		if err != nil || id == "" {
			t.Fatalf("%s: got id %q, error %v", step.name, id, err)
		}
		if got := fmt.Sprint(*engine.has); got != step.want || engine.created != step.created {
			t.Errorf("%s: got %s with %d containers, want %s with %d",
				step.name, got, engine.created, step.want, step.created)
		}
	}
}

func TestLogLimitAfterAFailedTrial(t *testing.T) {
	for _, failures := range []int{1, 2} {
		engine := &loggingEngine{defaults: container.LogConfig{Type: jsonFile}, failures: failures}
		limited, c := LimitLogs(engine, func() uint64 { return 1 }), &Container{Name: "web.1"}
		if _, err := limited.Create(t.Context(), c); err == nil {
			t.Fatal("the failure is not reported")
		}
		if _, err := limited.Create(t.Context(), c); err != nil || !choosesSize(*engine.has) {
			t.Errorf("after %d failures: the log is %v, error %v", failures, engine.has, err)
		}
	}
}
