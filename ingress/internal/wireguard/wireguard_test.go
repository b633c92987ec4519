package wireguard

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestNumbersAreUniqueInAnyOrder(t *testing.T) {
	var ids []string
	for i := range 40_000 { // about twelve pairs have the same hash
		ids = append(ids, fmt.Sprint(i))
	}
	all := numbers(ids)
	slices.Reverse(ids)
	if len(slices.Compact(slices.Sorted(maps.Values(all)))) != len(ids) || !maps.Equal(all, numbers(ids)) {
		t.Error("numbers collide, or depend on the order")
	}
}

func TestKeyChangesOnlyAfterTheLeaderHasSpreadIt(t *testing.T) {
	var s state
	var spread *cluster.WireGuard
	now := time.Unix(1e9, 0)
	pass := func(d time.Duration) {
		for range 10 {
			now = now.Add(d / 10)
			if _, err := s.rotate(now, spread); err != nil {
				t.Fatal(err)
			}
		}
	}
	pass(0)
	spread = &cluster.WireGuard{Key: public(s.Key), Rotation: "before this node joined"}
	if pass(keyLifetime - time.Second); public(s.Next) != "" {
		t.Fatal("a young key is being replaced")
	}
	if pass(keyLifetime); public(s.Next) == "" || public(s.Key) != spread.Key {
		t.Fatal("without a leader, an old key should have a successor and stay in use")
	}
	spread.Next = public(s.Next)
	if pass(keyNotice); public(s.Key) != spread.Key {
		t.Fatal("the peers had no time to learn the next key")
	}
	if pass(2 * keySpread); public(s.Key) != spread.Next || s.Generation != 1 {
		t.Fatal("the next key is not in use")
	}
}

func TestPathFollowsTheNetwork(t *testing.T) {
	first, second := netip.MustParseAddrPort("192.0.2.1:1"), netip.MustParseAddrPort("192.0.2.2:2")
	var p path
	p.setLimit(ethernetMTU)
	p.setEndpoints([]netip.AddrPort{first, second})
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		name          string
		works         netip.AddrPort
		fits, wantMTU int
	}{
		{"the second endpoint works", second, 1440, 1440},
		{"the path gets narrow", second, 1300, 1296},
		{"nothing works", netip.AddrPort{}, 0, 1296},
		{"the first endpoint works, and is wide", first, 9000, 1440},
	} {
		for range 120 {
			now = now.Add(time.Second)
			if p.finish(now); now.Before(p.due) {
				continue
			}
			for _, size := range p.begin(now) {
				if p.try == step.works && size <= step.fits {
					p.largest = size
				}
			}
		}
		if p.responds != step.works.IsValid() || p.mtu != step.wantMTU {
			t.Errorf("%s: answers %v with MTU %d, want MTU %d", step.name, p.responds, p.mtu, step.wantMTU)
		}
	}
}
