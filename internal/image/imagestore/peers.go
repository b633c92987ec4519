package imagestore

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
)

// The paths between managers.
const (
	pathCopy      = protocol.PathImages + "/copy/"  // GET + digest: what released managers call PathBlobs
	pathHold      = protocol.PathImages + "/hold"   // POST holdRequest; a line break every second, then holdResponse
	pathInventory = protocol.PathImages + "/survey" // POST; the sizes of the manager's blobs by digest
)

// idleTimeout is how long a manager may send nothing.
const idleTimeout = 15 * time.Second

// holdRequest asks a manager to fetch the blobs that it lacks, and to keep all of them for a push.
type holdRequest struct {
	Push  string
	Blobs []cluster.Blob
	// From is the node id of the manager to ask first.
	From string
}

// holdResponse is empty if the manager has all blobs.
type holdResponse struct {
	Status int             `json:",omitempty"`
	Error  *apierror.Error `json:",omitempty"`
}

// peers sends requests to the other managers.
type peers struct{ cfg Config }

// others returns the other managers, those with the given node ids first.
func (p peers) others(first ...string) []protocol.Member {
	var front, back []protocol.Member
	for _, m := range p.cfg.State.Members() {
		switch {
		case m.NodeID == p.cfg.NodeID:
		case slices.Contains(first, m.NodeID):
			front = append(front, m)
		default:
			back = append(back, m)
		}
	}
	return append(front, back...)
}

// name returns what messages call a manager.
func (p peers) name(nodeID string) string { return p.cfg.State.Snapshot().NodeName(nodeID) }

func (p peers) port(m protocol.Member) blobfetch.Manager {
	return blobfetch.Manager{Name: p.name(m.NodeID), Addr: m.Addr, Transport: p.cfg.Transport(m.NodeID)}
}

func (p peers) hold(ctx context.Context, m protocol.Member, req holdRequest) error {
	var response holdResponse
	if err := p.port(m).Post(ctx, pathHold, req, &response, idleTimeout); err != nil || response.Error == nil {
		return err
	}
	response.Error.Status = response.Status
	return response.Error
}
