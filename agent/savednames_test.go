package agent

import (
	"errors"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/taskdb"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/names"
)

type lastNames struct{ names.Table }

func (l *lastNames) Set(t names.Table) error { l.Table = t; return nil }

func TestNamesAreServedBeforeTheAgentRuns(t *testing.T) {
	dir, server := t.TempDir(), &lastNames{}
	ServeSavedNames(dir, server) // a new node has no file
	db, err := taskdb.Open(filepath.Join(dir, databaseName))
	if err != nil {
		t.Fatal(err)
	}
	network, client := &cluster.Network{}, &cluster.Task{}
	network.ID, client.ID = "back", "t1"
	client.NetworksAttachments = []swarm.NetworkAttachment{{Network: network.Network, Addresses: []string{"10.0.1.5/24"}}}
	service := protocol.MeshService{Name: "db", Networks: []protocol.MeshNetwork{{NetworkID: "back", VIP: "10.0.1.3"}}}
	err = db.Write(taskdb.Changes{
		Node:     &cluster.Node{Attachments: map[string]string{"back": "10.0.1.2/24"}},
		Networks: []*cluster.Network{network},
		Tasks:    []taskdb.Task{{Task: client, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}},
		Mesh:     &protocol.Mesh{Complete: true, Services: []protocol.MeshService{service}},
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	ServeSavedNames(dir, server)
	_, knowsClient := server.Clients[netip.MustParseAddr("10.0.1.5")]
	if !knowsClient || len(server.Networks) != 1 || len(server.Networks[0].Services) != 1 {
		t.Errorf("the DNS server has %+v", server.Table)
	}
}
