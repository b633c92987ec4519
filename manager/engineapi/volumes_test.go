package engineapi

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// removingManager has an empty state, and reaches every node at one address.
type removingManager struct {
	Manager
	addr    string
	updated bool
}

func (m *removingManager) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", m.addr)
}

func (*removingManager) Read(context.Context) (*cluster.Snapshot, error) {
	return cluster.NewState().Snapshot(), nil
}

func (m *removingManager) Update(context.Context, func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	m.updated = true
	return 0, nil
}

func TestRemovalFailsIfTheOutdatedDirectoryStays(t *testing.T) {
	for _, gone := range []bool{true, false} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if link, err := volumecopy.Accept(w, r); err == nil {
				defer link.Close()
				_ = link.Reply(volumecopy.Response{DirectoryGone: gone}, link.Receive(new(volumecopy.Request), nil))
				link.Finish()
			}
		}))
		t.Cleanup(node.Close)
		m := &removingManager{addr: node.Listener.Addr().String()}
		err := removeVolumeEntry(t.Context(), m, volumelist.Entry{
			Name: "db", State: volumelist.Outdated, Options: map[string]string{"device": "/srv/app"},
			Labels: map[string]string{cluster.LabelCreateFolder: "true"},
		})
		if (err == nil) != gone || !m.updated || err != nil && !strings.Contains(err.Error(), "/srv/app") {
			t.Errorf("directory gone: %t, volume forgotten: %t, error: %v", gone, m.updated, err)
		}
	}
}
