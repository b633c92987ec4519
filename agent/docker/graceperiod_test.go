package docker_test

import (
	"reflect"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// handlerUntil is a program that has a handler for SIGTERM until some time.
type handlerUntil struct {
	docker.Processes
	until time.Time
}

func (handlerUntil) Sees(string, int) bool { return true }

func (handlerUntil) Runs(string, int) (runs, known bool) { return false, false }

func (h *handlerUntil) Catches(_ string, _ int, sig syscall.Signal) bool {
	return sig == syscall.SIGTERM && time.Now().Before(h.until)
}

func TestGracePeriods(t *testing.T) {
	const short, long, always = 10 * time.Second, 2 * time.Minute, time.Hour
	cut := func(grace time.Duration) *docker.Kill { return &docker.Kill{Grace: grace, Handling: true} }
	ignored := &docker.Kill{Grace: short}
	for name, tt := range map[string]struct {
		handler   time.Duration // for which it has one, from the stop on
		listens   bool
		exits     time.Duration // after its start
		edit      func(*cluster.Task)
		announced time.Duration
		want      *docker.Kill
	}{
		"worker":                {handler: always, announced: long, want: cut(long)},
		"worker ends its job":   {handler: always, exits: time.Minute, announced: long},
		"worker ends at once":   {handler: always, exits: time.Second / 2},
		"no handler":            {announced: short, want: ignored},
		"handler of a runtime":  {handler: time.Millisecond, announced: short, want: ignored},
		"the signal comes late": {handler: 3 * time.Second, announced: long, want: ignored},
		"server":                {handler: always, listens: true, announced: short, want: cut(short)},
		"other signal": {handler: always, announced: short, want: ignored,
			edit: func(t *cluster.Task) { t.Spec.ContainerSpec.StopSignal = "SIGQUIT" }},
		"setting": {handler: always, announced: short, want: cut(short),
			edit: func(t *cluster.Task) { t.Spec.ContainerSpec.StopGracePeriod = new(short) }},
		"job": {handler: always, announced: short, want: cut(short),
			edit: func(t *cluster.Task) { t.JobIteration = &swarm.Version{} }},
		"interactive shell": {handler: always, announced: short, want: cut(short),
			edit: func(t *cluster.Task) { t.Spec.ContainerSpec.OpenStdin = true }},
		"server that is still loading": {handler: always, announced: short, want: cut(short), edit: func(t *cluster.Task) {
			t.ServiceAnnotations.Labels = map[string]string{readiness.LabelExpose: "8000"}
		}},
		"UDP server": {handler: always, announced: short, want: cut(short), edit: func(t *cluster.Task) {
			t.Endpoint = &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: 53, Protocol: "udp"}}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				b.e.SetImage("web:1", fake.Program{Deaf: true, Exits: tt.exits})
				program := &handlerUntil{}
				b.rt.Processes = program
				b.rt.Listeners = func(int) (map[uint16]int, error) {
					if tt.listens {
						return map[uint16]int{8000: 0}, nil
					}
					return nil, nil
				}
				task := b.task("web:1")
				if tt.edit != nil {
					tt.edit(task)
				}
				c := b.controller(task)
				var announced time.Duration
				c.Stopping = func(k docker.Kill) { announced = k.Grace }
				b.up(c)
				began := time.Now()
				program.until = began.Add(tt.handler)
				b.must(c.Shutdown(b.Context()))
				if got := c.Killed(); !reflect.DeepEqual(got, tt.want) || announced != tt.announced {
					b.Errorf("announced %s and killed %+v, want %s and %+v", announced, got, tt.announced, tt.want)
				}
				if took := time.Since(began); tt.want != nil && took != tt.want.Grace {
					b.Errorf("killed after %s, want %s", took, tt.want.Grace)
				}
			})
		})
	}
}
