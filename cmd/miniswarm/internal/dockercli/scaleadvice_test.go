package dockercli

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// serveBottlenecks serves services of two replicas, each named after its bottleneck. The service auto has autoscaling.
func serveBottlenecks(t *testing.T, updates *atomic.Int32) (host string) {
	socket := filepath.Join(t.TempDir(), "d.sock")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response any = struct{}{}
		switch name := path.Base(r.URL.Path); {
		case name == "update":
			updates.Add(1)
		case r.URL.Path == api.Stats.Path():
			var stats usage.Stats
			for _, id := range r.URL.Query()["service"] {
				v := usage.Verdict{Code: id, Text: "why", Futile: id == "idle" || id == "uneven"}
				stats.Services = append(stats.Services, usage.ServiceStats{Name: id, Verdict: v})
			}
			response = stats
		case strings.Contains(r.URL.Path, "/services/"):
			svc := swarm.Service{ID: name}
			svc.Spec.Name, svc.Spec.Mode.Replicated = name, &swarm.ReplicatedService{Replicas: new(uint64(2))}
			if name == "auto" {
				svc.Spec.Labels = map[string]string{cluster.LabelAutoscale: "max=4,cpu=1"}
			}
			response = svc
		}
		_ = json.NewEncoder(w).Encode(response)
	})}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return "unix://" + socket
}

func TestScaleNamesEachSlowServiceThatMoreReplicasCannotHelp(t *testing.T) {
	var updates atomic.Int32
	host := serveBottlenecks(t, &updates)
	for _, c := range []struct {
		args           string
		notes, updates int
		want           string
	}{
		{"idle=3 throttled=3 uneven=3", 1, 3, "will not make uneven faster (uneven): why"},
		{"waiting=3", 1, 1, "may not make waiting faster (waiting): why"},
		{"idle=1 waiting=2", 0, 2, ""},
		{"idle=3 auto=3", 0, 0, "The other services were not scaled either."},
	} {
		var errs strings.Builder
		e := Env{Stdin: io.NopCloser(strings.NewReader("")), Stdout: io.Discard, Stderr: &errs, Host: host}
		for _, noun := range Nouns() {
			if noun.Name == "service" {
				fmt.Fprint(&errs, noun.Run(t.Context(), e, strings.Fields("scale --detach "+c.args)))
			}
		}
		text, sent := errs.String(), int(updates.Swap(0))
		if strings.Count(text, " not make") != c.notes || sent != c.updates || !strings.Contains(text, c.want) {
			t.Errorf("%s: %d updates, and %q", c.args, sent, text)
		}
	}
}
