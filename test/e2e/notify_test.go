package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// receiver is a chat service's hook in the lab's network.
type receiver struct {
	url      string
	mu       sync.Mutex
	messages []struct{ Text, State, Key string }
}

const hookToken = "t0ps3cret"

func startReceiver(t *testing.T, c *testCluster) *receiver {
	l, err := net.Listen("tcp", net.JoinHostPort(c.MachineAddr().String(), "0"))
	if err != nil {
		t.Fatal(err)
	}
	r, mux := &receiver{}, http.NewServeMux()
	mux.HandleFunc("POST /"+hookToken, func(_ http.ResponseWriter, req *http.Request) {
		var m struct{ Text, State, Key string }
		if err := json.NewDecoder(req.Body).Decode(&m); err != nil {
			t.Error(err)
		}
		t.Logf("received %+v", m)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.messages = append(r.messages, m)
	})
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux}}
	server.Start()
	t.Cleanup(server.Close)
	r.url = server.URL + "/" + hookToken
	return r
}

// await waits until the messages about a key have these states, and returns their texts.
func (r *receiver) await(t *testing.T, key string, states ...string) (texts string) {
	t.Helper()
	eventually(t, "the messages about "+key, 2*time.Minute, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		var got []string
		texts = ""
		for _, m := range r.messages {
			if m.Key == key {
				got, texts = append(got, m.State), texts+m.Text
			}
		}
		if !slices.Equal(got, states) {
			return fmt.Errorf("got %q, want %q", got, states)
		}
		return nil
	})
	return texts
}

// A service crashes, a site fails, an update is rolled back and the leader dies.
// Each is told once when it begins, and once when it ends.
func TestNotify(t *testing.T) {
	c := ownCluster(t, "notify", lab.Options{Nodes: 3, Managers: 3, Cluster: true})
	c.waitAllReady(t)
	r := startReceiver(t, c)
	leader := c.currentLeader(t)
	other := c.others(leader)[0]

	_, err := c.tryMiniswarm(t, other, "update", "--notify", r.url+"/wrong", "--notify-test")
	expectParts(t, fmt.Sprint(err), "did not accept a notification: it returned 404")
	shown := c.miniswarm(t, other, "update", "--notify", r.url, "--notify-test")
	r.await(t, "", "test")

	c.miniswarm(t, other, "service", "create", "--detach", "--name", "web", "--constraint", "node.hostname=="+other,
		"--restart-delay", "2s", c.witness+":1", "exit", "3")
	c.breakSiteAndUpdate(t, other)
	expectParts(t, r.await(t, "service/web", "began"), "web: ", "non-zero exit (3)", "miniswarm service logs web")
	c.expectOneList(t, other, r, "of the requests for its domains have failed", "web: ",
		"the update of api failed and was rolled back: task: non-zero exit (4)")
	c.miniswarm(t, other, "service", "update", "-d", "--env-rm", "BROKEN", "site")
	c.miniswarm(t, other, "service", "update", "-d", "api")
	page := c.miniswarm(t, leader, "metrics")
	expectParts(t, page, `miniswarm_service_replicas{service="web",state="wanted"} 1`,
		`miniswarm_cluster_disk_free_bytes{disk="engine",hostname="`+other+`"`)
	restarts := between(page, `miniswarm_service_restarts_total{service="web"} `, "\n")
	if restarts == "" || restarts == "0" {
		t.Errorf("the metrics have %q restarts", restarts)
	}

	idOf := func(host string) string {
		return strings.TrimSpace(c.miniswarm(t, other, "node", "inspect", "-f", "{{.ID}}", host))
	}
	node := "node/" + idOf(leader)
	must(t, c.KillDaemon(t.Context(), leader))
	expectParts(t, r.await(t, node, "began"), leader)
	must(t, c.StartDaemon(t.Context(), leader))
	c.miniswarm(t, other, "service", "rm", "web")
	r.await(t, node, "began", "ended")
	r.await(t, "service/web", "began", "ended")
	r.await(t, "requests/site", "began", "ended")
	if top := c.miniswarm(t, other, "top", "--once"); strings.Contains(top, "rolled back") {
		t.Errorf("the next update has not ended the problem:\n%s", top)
	}
	r.await(t, "on/"+idOf(other)+"/managers") // the others have missed that manager, too

	doctor, err := c.tryMiniswarm(t, other, "doctor", "--all")
	expectParts(t, fmt.Sprint(doctor, err), "failures are reported to "+c.MachineAddr().String())
	if all := fmt.Sprint(shown, doctor, err, c.docker(t, other, "info"), c.Logs(10000)); strings.Contains(all, hookToken) {
		t.Errorf("the URL is shown:\n%s", all)
	}
}
