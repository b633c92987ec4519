package role

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/lab/claim"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// ownManager is the manager on this machine.
type ownManager struct {
	leads bool
	err   error // of RenewAlone
}

func (o ownManager) Leader() (self bool, nodeID, addr string) { return o.leads, "", "" }

func (o ownManager) RenewHere(context.Context, []byte) (identity.IssueResponse, error) {
	return identity.IssueResponse{NodeID: "as leader"}, nil
}

func (o ownManager) RenewAlone([]byte) (identity.IssueResponse, error) {
	return identity.IssueResponse{NodeID: "alone"}, o.err
}

// Which managers are asked for a certificate, in which order, and who issues it if none of them does.
func TestRenewalAsksManagersInOrder(t *testing.T) {
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	f := fakeManagers{t, ca}
	var mu sync.Mutex
	var asked []string // guarded by mu
	serve := func(name string, status int) string {
		return f.serve(identity.Manager, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			asked = append(asked, name)
			mu.Unlock()
			refuse(status, "this is "+name)(w, r)
		})
	}
	one, two := serve("one", http.StatusServiceUnavailable), serve("two", http.StatusServiceUnavailable)
	leader, refusing := serve("leader", http.StatusServiceUnavailable), serve("refusing", http.StatusForbidden)
	dead, own := claim.Addr(t).String(), "192.0.2.9:2377"
	creds := f.credentials("newcomer", identity.Manager)
	ownAt := func(addr string) protocol.ManagerAddr { return protocol.ManagerAddr{NodeID: "newcomer", Addr: addr} }
	for _, c := range []struct {
		name     string
		renewal  Renewal
		asked    []string
		issuedBy string
		err      string
	}{
		{"the leader issues its own",
			Renewal{Own: ownManager{leads: true}, Managers: known(one)()}, nil, "as leader", ""},
		{"a worker asks all managers", Renewal{Managers: known(one, dead, two)()}, []string{"one", "two"}, "", "this is two"},
		{"the leader is first",
			Renewal{Managers: known(one, leader, two)(), Leader: leader},
			[]string{"leader", "one", "two"}, "", "this is leader"},
		{"the leader is not in the log",
			Renewal{Own: ownManager{}, Managers: known(one)(), Leader: leader}, []string{"leader", "one"}, "", "this is one"},
		{"this node is not asked",
			Renewal{Own: ownManager{}, Managers: append(known(one)(), ownAt(two))}, []string{"one"}, "", "this is one"},
		{"this node's address is not asked",
			Renewal{Own: ownManager{}, Managers: known(one)(), Leader: own}, []string{"one"}, "", "this is one"},
		{"another manager has this node's former address",
			Renewal{Own: ownManager{}, Managers: []protocol.ManagerAddr{ownAt(two)}, Leader: two},
			[]string{"two"}, "", "this is two"},
		{"no manager is known", Renewal{}, nil, "", "no manager is known"},
		{"all certificates have expired",
			Renewal{Own: ownManager{}, Managers: known(one)(), Expired: true}, []string{"one"}, "alone", ""},
		{"a refused manager does not issue its own",
			Renewal{Own: ownManager{}, Managers: known(refusing, one)(), Expired: true},
			[]string{"refusing", "one"}, "", "this is refusing"},
		{"a manager without the key cannot issue its own",
			Renewal{Own: ownManager{err: errors.New("no key")}, Managers: known(one)(), Expired: true},
			[]string{"one"}, "", "no key"},
		{"a worker whose certificate has expired",
			Renewal{Managers: known(one)(), Expired: true}, []string{"one"}, "", "this is one"},
	} {
		t.Run(c.name, func(t *testing.T) {
			asked = nil
			r := c.renewal
			r.Client, r.Store = identity.NewClient(identity.ClientConfig{}), creds
			r.NodeID, r.Addr = "newcomer", own
			got, err := r.Certify(t.Context(), []byte("request"))
			if err == nil && got.NodeID != c.issuedBy || (err != nil) != (c.err != "") ||
				err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("issued %q, %v; want %q, %q", got.NodeID, err, c.issuedBy, c.err)
			}
			mu.Lock()
			defer mu.Unlock()
			if !slices.Equal(asked, c.asked) {
				t.Errorf("asked %v, want %v", asked, c.asked)
			}
		})
	}
}
