package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// formatDir has what commit 16071de wrote: the state of a locked manager that lost its power, a backup, and the
// responses of its API. testdata/write.sh made the files.
const formatDir = "testdata/format1/"

// backupKeyFile opens the backups of all releases.
const backupKeyFile = formatDir + "backup.key"

func releasedFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func TestReleasedFormats(t *testing.T) {
	// No other test may run while tar starts: the new process has copies of all sockets and locks for a moment.
	n := newNode(t, withoutEngine, func(c *Config) { unpackState(t, formatDir, c) })
	t.Parallel()
	t.Run("state", func(t *testing.T) {
		t.Parallel()
		stop := run(t, n)
		wait.For(t, "locked manager", func() bool { return n.Info().LocalNodeState == swarm.LocalNodeStateLocked })
		must(t, n.Unlock(t.Context(), strings.TrimSpace(releasedFile(t, formatDir+"unlock.key"))))
		checkReleasedCluster(t, formatDir, n, stop)
	})
	t.Run("backup", func(t *testing.T) {
		t.Parallel()
		n := newNode(t, withoutEngine)
		// The backup has the address of the machine that made it.
		n.dialSurvivor = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		stop := run(t, n)
		req := backup.RecoverRequest{FromBackup: true, Secret: releasedFile(t, backupKeyFile), ListenAddr: freePort(t)}
		_, err := n.Recover(t.Context(), req, strings.NewReader(releasedFile(t, formatDir+"backup")))
		must(t, err)
		checkReleasedCluster(t, formatDir, n, stop)
	})
}

// unpackState fills the state directory. It replaces the node's addresses, which this machine does not have.
func unpackState(t *testing.T, dir string, c *Config) {
	t.Helper()
	must(t, os.MkdirAll(c.StateDir, 0o700))
	must(t, exec.CommandContext(t.Context(), "tar", "-C", c.StateDir, "-xzf", dir+"state.tar.gz").Run())
	if found, _ := filepath.Glob(filepath.Join(c.StateDir, statedir.RaftDir, "snap", "*.snap")); len(found) == 0 {
		t.Fatal("the state has no snapshot")
	}
	state, err := statedir.Load(c.StateDir)
	must(t, err)
	addr := freePort(t)
	state.ListenAddr, state.AdvertiseAddr, state.Managers[0].Addr = addr, addr, addr
	state.DataAddr, _, _ = strings.Cut(addr, ":")
	state.Flags, state.Interface = statedir.Flags{}, ""
	must(t, state.Save(c.StateDir))
}

// checkReleasedCluster compares a cluster with the recorded responses, and checks that it still works.
func checkReleasedCluster(t *testing.T, dir string, n *Node, stop func() error) {
	t.Helper()
	write(t, n, "new")
	for kind, fields := range map[string][]string{
		"swarm":    {"ID", "CreatedAt", "Spec", "JoinTokens", "TLSInfo", "DefaultAddrPool"},
		"nodes":    {"CreatedAt"},
		"services": {"CreatedAt", "Spec", "PreviousSpec", "Endpoint", "JobStatus"},
		"tasks":    {"CreatedAt", "Spec", "ServiceID", "Slot", "NodeID"},
		"secrets":  {"CreatedAt", "Spec"},
		"configs":  {"CreatedAt", "Spec"},
		"networks": {"Name", "IPAM", "Attachable", "Options"},
	} {
		var recorded []map[string]any
		must(t, json.Unmarshal([]byte("["+strings.Trim(releasedFile(t, dir+kind+".json"), "[]\n")+"]"), &recorded))
		for _, old := range recorded {
			path := fmt.Sprint("/", kind, "/", cmp.Or(old["ID"], old["Id"]))
			if kind == "swarm" {
				path = "/swarm"
			}
			now := getObject(t, n, path)
			for _, field := range fields {
				if !reflect.DeepEqual(old[field], now[field]) {
					t.Errorf("%s of %s is %v, was %v", field, path, now[field], old[field])
				}
			}
		}
	}
	secret, _, err := client(t, n).SecretInspectWithRaw(t.Context(), "password")
	must(t, err)
	if data := snapshot(t, n).Secret(secret.ID).Spec.Data; string(data) != "open sesame" {
		t.Errorf("the secret is %q", data)
	}
	// A join needs the old token and the key of the old CA.
	c := &testCluster{t: t, nodes: []*Node{n}, stops: []func() error{stop}}
	awaitSession(t, n, c.join(identity.Worker))
}

func getObject(t *testing.T, n *Node, path string) (object map[string]any) {
	t.Helper()
	response := httptest.NewRecorder()
	n.api.Socket().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	if response.Code != http.StatusOK {
		t.Fatalf("GET %s: %s", path, response.Body)
	}
	must(t, json.Unmarshal(response.Body.Bytes(), &object))
	return object
}
