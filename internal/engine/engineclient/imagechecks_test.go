package engineclient

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/testkit/enginemock"
)

// Only the first image that the engine describes has a health check, so a new container has early checks only if it was
// made from what was remembered.
func TestOnlyTheHealthCheckOfADigestIsRemembered(t *testing.T) {
	one, other := strings.Repeat("1", 64), strings.Repeat("2", 64)
	for _, c := range []struct {
		inspected, created string
		isRemembered       bool
	}{
		{"web:1@sha256:" + one, "web:1@sha256:" + one, true},
		{"docker.io/library/web@sha256:" + one, "web@sha256:" + one, true},
		{"miniswarm.internal/web:" + one, "miniswarm.internal/web:" + one, true},
		{"web@sha256:" + one, "web@sha256:" + other, false},
		{"web:1", "web:1", false},
		{"web:" + one, "web:" + one, false},
		{"miniswarm.internal/web:latest", "miniswarm.internal/web:latest", false},
	} {
		var inspections atomic.Int64
		created := make(chan container.Config, 1)
		engine := enginemock.Start(t, enginemock.Engine28, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodPost:
				var config container.Config
				if err := json.NewDecoder(r.Body).Decode(&config); err != nil {
					t.Error(err)
				}
				created <- config
				fmt.Fprint(w, `{"Id":"made"}`)
			case inspections.Add(1) == 1:
				fmt.Fprint(w, `{"Config":{"Healthcheck":{"Test":["CMD","true"]}}}`)
			default:
				fmt.Fprint(w, `{"Config":{}}`)
			}
		})
		a, err := Open(engine.Host)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		if _, err := a.Image(t.Context(), c.inspected); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Create(t.Context(), &Container{Config: container.Config{Image: c.created}}); err != nil {
			t.Fatal(err)
		}
		hasEarlyChecks, askedOnce := (<-created).Healthcheck != nil, inspections.Load() == 1
		if hasEarlyChecks != c.isRemembered || askedOnce != c.isRemembered {
			t.Errorf("%s after %s: early checks %v, %d inspections", c.created, c.inspected, hasEarlyChecks, inspections.Load())
		}
	}
}
