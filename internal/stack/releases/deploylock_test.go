package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// fencedWrite returns the transaction with which a release would create a secret.
func (s *shop) fencedWrite(id string) (*cluster.Txn, error) {
	return Fenced(id, func(*cluster.Snapshot) (*cluster.Txn, error) {
		secret := &cluster.Secret{}
		secret.ID, secret.Spec.Name = s.IDs().Next(), "key"
		return &cluster.Txn{Time: s.Now(), Changes: []cluster.Change{cluster.CreateOf(secret)}}, nil
	})(s.Snapshot())
}

func (s *shop) expectOvertaken(id string, by int, refusal string) {
	s.t.Helper()
	if _, err := s.fencedWrite(id); !strings.Contains(fmt.Sprint(err), refusal) {
		s.t.Errorf("its write got %v, want %q", err, refusal)
	}
	stack := s.stack()
	response, err := stack.Report(id, api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: true})
	if err != nil || response.OvertakenBy != by || len(stack.Txn().Changes) > 0 {
		s.t.Errorf("its report got %+v and %v, want it overtaken by %d", response, err, by)
	}
}

func TestOvertakenReleaseWritesNothingMore(t *testing.T) {
	for name, c := range map[string]struct {
		wrote    bool
		overtake func(*shop)
		by       int
		refusal  string
	}{
		"by a deployment":        {true, func(s *shop) { s.begin() }, 3, "overtaken by release 3"},
		"by one that has ended":  {true, func(s *shop) { s.deploy(service("web", "app:3")) }, 3, "by release 3"},
		"by the same again":      {true, func(s *shop) { s.deploy(service("web", "app:2")) }, 2, "another one has"},
		"by a rollback":          {true, func(s *shop) { s.rollBack(0) }, 3, "by release 3"},
		"before its first write": {false, func(s *shop) { s.begin() }, 2, "another one has"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("web", "app:1"))
			id := s.begin()
			if c.wrote {
				s.write(service("web", "app:2"))
			}
			c.overtake(s)
			s.expectOvertaken(id, c.by, c.refusal)
		})
	}
}

func TestFirstDeploymentIsOvertaken(t *testing.T) {
	s := newShop(t)
	first, second := s.begin(), s.begin()
	s.expectOvertaken(first, 2, "by release 2")
	s.finish(second, service("web", "app:1"))
	s.expectHistory("1 interrupted", "2 succeeded")
}

func TestSilentCommandGoesOnIfNobodyHasFollowed(t *testing.T) {
	s := newShop(t)
	id := s.begin()
	s.write(service("web", "app:1"))
	s.pass(60)
	s.expectHistory("1 interrupted")
	if _, err := s.fencedWrite(id); err != nil {
		t.Error(err)
	}
}

func TestWriteFailsIfAReleaseBeginsBeforeItsCommit(t *testing.T) {
	s := newShop(t)
	txn, err := s.fencedWrite(s.begin())
	s.must(err)
	state, index := cluster.NewState(), s.Snapshot().Index()
	newer := &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(&cluster.Release{ID: "newer", Stack: "shop"})}}
	_, err = state.Apply(newer, index+1)
	s.must(err)
	if _, err := state.Apply(txn, index+2); !cluster.Retryable(err) {
		t.Errorf("the write got %v", err)
	}
}
