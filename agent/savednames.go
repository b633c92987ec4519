package agent

import (
	"net/netip"
	"path/filepath"

	"github.com/miniswarm/miniswarm/agent/internal/dataplane"
	"github.com/miniswarm/miniswarm/agent/taskdb"
	"github.com/miniswarm/miniswarm/ingress/names"
)

// ServeSavedNames makes the DNS server respond from the state that the last agent has saved, before the next one runs.
// It reports no errors, because that agent meets and logs the same ones.
func ServeSavedNames(stateDir string, server Names) {
	saved, err := taskdb.Peek(filepath.Join(stateDir, databaseName))
	if err != nil || saved.Node == nil || saved.Node.NoDataPlane || saved.Mesh == nil {
		return
	}
	clients := map[netip.Addr]names.Client{}
	for _, t := range saved.Tasks {
		if isStartingOrRunning(t.Status.State) {
			addClient(clients, t.Task)
		}
	}
	_ = server.Set(dataplane.NameTable(saved.Node, saved.Networks, saved.Mesh.Services, clients))
}
