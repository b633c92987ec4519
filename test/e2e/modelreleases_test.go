package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// modelStack is a model server with a queue and its workers (testdata/predict), under steady traffic.
type modelStack struct {
	*realStack
	clients []domainClient
	// failed counts the predictions that have failed.
	failed atomic.Int64
}

// TestModelReleases releases models with default settings. Only a bad model fails predictions, and no step cuts a
// stream, a long request or a job.
func TestModelReleases(t *testing.T) {
	c := ownCluster(t, "models", lab.Options{Nodes: 3, Managers: 3, Cluster: true})
	c.waitAllReady(t)
	c.pushStandIns(t, "python:3.13-slim")
	s := &modelStack{realStack: &realStack{c.withEnv("HUB=" + c.Registry()), "ml", t.TempDir()}}
	s.write(t, "compose.yml", readFile(t, "testdata/predict/compose.yml"))
	for _, name := range []string{"api.py", "jobs.py", "worker.py"} {
		s.write(t, "app/"+name, readFile(t, "testdata/predict/"+name))
	}
	s.train(t, "1", features)
	s.release(t, 0, "", "succeeded")
	s.clients = s.visitors(t, "ml.test")
	s.predictSteadily(t)

	s.step(t, "a good model", func() {
		s.train(t, "2", features)
		s.release(t, 0, "", "succeeded")
		expectVersion(t, s.clients, "2")
	})
	s.step(t, "a model that fails", func() {
		s.train(t, "3", features-1)
		s.release(t, 1, "", "answer worse", "miniswarm stack rollback ml")
		t.Logf("the failing model has cost %d predictions", s.failed.Swap(0))
		s.exits(t, 0, "stack rollback ml")
		expectVersion(t, s.clients, "2")
	})
	s.step(t, "a canary that is scaled, loses its leader and is canceled", func() {
		s.train(t, "4", features)
		s.release(t, 1, "--canary=2", "ml_worker cannot have a canary", "Nothing was created or changed")
		s.release(t, 0, "--canary=1 --dry-run", "only a canary of 1 replica")
		s.expectCanary(t, 0, 4)
		s.release(t, 0, "--canary=1", "reached its canary", "without --canary", "miniswarm stack rollback ml")
		s.expectCanary(t, 1, 4)
		s.exits(t, 0, "service scale ml_api=6")
		s.loseLeader(t)
		s.expectCanary(t, 1, 6)
		s.exits(t, 0, "service ls", "ml_api: a canary of 1 of 6 replicas")
		s.exits(t, 0, "service ps ml_api", "(new)", "(old)")
		s.exits(t, 0, "service stats ml_api", "(new)", "(old)")
		s.exits(t, 0, "stack rollback ml")
		s.expectCanary(t, 0, 6)
		expectVersion(t, s.clients, "2")
	})
	s.step(t, "a canary that is finished", func() {
		for _, version := range []string{"5-draft", "5"} {
			s.train(t, version, features)
			s.release(t, 0, "--canary=1", "reached its canary", "1 with the new version")
		}
		s.expectCanary(t, 1, 4)
		s.release(t, 0, "", "succeeded")
		s.expectCanary(t, 0, 4)
		expectVersion(t, s.clients, "5")
	})
	t.Log(s.typed(t, "stack history ml"))
}

// features is how many inputs the clients send.
const features = 4

func (s *modelStack) train(t *testing.T, version string, inputs int) {
	model, err := json.Marshal(map[string]any{"version": version, "weights": make([]float64, inputs)})
	must(t, err)
	s.write(t, "models/model.json", string(model))
}

func (s *modelStack) release(t *testing.T, exitCode int, flags string, parts ...string) {
	t.Helper()
	out, err := s.deploy(t, strings.Fields("--send-files "+flags)...)
	if (err != nil) != (exitCode != 0) {
		t.Fatalf("the deployment has ended with %v, want exit code %d", err, exitCode)
	}
	expectParts(t, out, parts...)
}

// post returns the body of a successful response.
func (d domainClient) post(ctx context.Context, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+d.name+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := d.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", path, resp.Status)
	}
	return string(text), err
}

// predictSteadily sends 24 requests a second until the test ends.
func (s *modelStack) predictSteadily(t *testing.T) {
	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)
	requests.Go(func() {
		tick := time.NewTicker(time.Second / 24)
		defer tick.Stop()
		for n := 0; t.Context().Err() == nil; n++ {
			requests.Go(func() {
				_, err := s.clients[n%len(s.clients)].post(t.Context(), "/predict", "[1, 2, 3, 4]")
				if err != nil && t.Context().Err() == nil && s.failed.Add(1) == 1 {
					t.Logf("a prediction has failed at %s: %v", time.Now().Format(time.StampMilli), err)
				}
			})
			<-tick.C
		}
	})
}

// step runs commands while the replicas answer streams and requests of 60 s, and the workers have jobs.
func (s *modelStack) step(t *testing.T, name string, commands func()) {
	t.Log("step:", name)
	var long sync.WaitGroup
	for _, path := range []string{"/generate?seconds=60", "/batch?seconds=60"} {
		for range 4 { // one proxy spreads them over the replicas
			long.Go(func() {
				if text, err := s.clients[0].post(context.Background(), path, ""); err != nil || !strings.Contains(text, "done") {
					t.Errorf("%s: %s was cut after %d bytes: %v", name, path, len(text), err)
				}
			})
		}
	}
	defer long.Wait()
	commands()
	taken, _, err := s.jobs(t.Context())
	must(t, err)
	eventually(t, name+": all jobs that were taken finish", stepTimeout, func() error {
		_, finished, err := s.jobs(t.Context())
		taken = slices.DeleteFunc(taken, func(job int) bool { return slices.Contains(finished, job) })
		if err == nil && len(taken) > 0 {
			err = fmt.Errorf("the jobs %v have not", taken)
		}
		return err
	})
	if n := s.failed.Swap(0); n > 0 {
		t.Errorf("%s: %d predictions have failed", name, n)
	}
}

func (s *modelStack) jobs(ctx context.Context) (taken, finished []int, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addr("vm1", 8080), nil)
	if err != nil {
		return nil, nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	var report struct{ Taken, Finished []int }
	err = json.NewDecoder(resp.Body).Decode(&report)
	return report.Taken, report.Finished, err
}

// loseLeader causes an election. The node itself does not fail, which would end its jobs.
func (s *modelStack) loseLeader(t *testing.T) {
	s.allowSilence(t)
	leader := s.currentLeader(t)
	must(t, s.KillDaemon(t.Context(), leader))
	s.waitReachable(t, 2)
	must(t, s.StartDaemon(t.Context(), leader))
	s.waitReachable(t, 3)
	s.waitAllReady(t)
}

// expectCanary waits until the server has that many replicas, and checks how many differ from the majority.
func (s *modelStack) expectCanary(t *testing.T, canary, replicas int) {
	t.Helper()
	s.waitRunning(t, "ml_api", replicas)
	service, _, err := s.swarm("vm1").ServiceInspectWithRaw(t.Context(), "ml_api", swarm.ServiceInspectOptions{})
	must(t, err)
	tasks, err := s.swarm("vm1").TaskList(t.Context(), swarm.TaskListOptions{})
	must(t, err)
	byVersion, most := map[string]int{}, 0
	for _, task := range tasks {
		if task.ServiceID == service.ID && task.DesiredState == swarm.TaskStateRunning {
			version, err := json.Marshal(task.Spec)
			must(t, err)
			byVersion[string(version)]++
			most = max(most, byVersion[string(version)])
		}
	}
	if replicas-most != canary {
		t.Fatalf("%d of %d replicas have another version, want %d", replicas-most, replicas, canary)
	}
}
