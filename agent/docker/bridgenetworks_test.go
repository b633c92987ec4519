package docker_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// reportsIPv4 lists networks as engines from 28 on do.
type reportsIPv4 struct{ *fake.Engine }

func (e reportsIPv4) Networks(ctx context.Context, label, value string) ([]network.Inspect, error) {
	all, err := e.Engine.Networks(ctx, label, value)
	for i := range all {
		all[i].EnableIPv4 = true
	}
	return all, err
}

func TestGatewayModeAfterAnEngineUpgrade(t *testing.T) {
	for _, tc := range []struct {
		from, to, backend string
		ingress           bool
		want              string
	}{
		{"28.5.2", "28.5.2", "iptables", true, "nat-unprotected"},
		{"28.5.2", "28.5.2", "iptables", false, ""},
		{"27.5.1", "28.5.2", "iptables", true, ""},
		{"27.5.1", "29.1.0", "nftables+firewalld", true, "nat-unprotected"},
		{"27.5.1", "29.1.0", "nftables", false, ""},
	} {
		e := reportsIPv4{fake.New()}
		networks := bridges.NewNetworks(e, "node")
		n := swarm.Network{ID: "net", Spec: swarm.NetworkSpec{Ingress: tc.ingress}}
		for _, version := range []string{tc.from, tc.to} {
			e.SetInfo(func(i *system.Info) {
				i.ServerVersion, i.FirewallBackend = version, &system.FirewallInfo{Driver: tc.backend}
			})
			n.Spec.Name = "app"
			if _, err := networks.Make(t.Context(), bridges.Bridge(n, netip.MustParsePrefix("10.0.1.2/24"))); err != nil {
				t.Fatal(err)
			}
		}
		got, err := e.Networks(t.Context(), engineclient.LabelNetworkID, "net")
		if err != nil || len(got) != 1 || got[0].Options[ingress.OptionGatewayMode] != tc.want {
			t.Errorf("%+v: got %+v, %v", tc, got, err)
		}
	}
}

func TestRootlessEngineWorksOnlyWithoutDataPlane(t *testing.T) {
	e := fake.New()
	e.SetInfo(func(i *system.Info) { i.SecurityOptions = []string{"name=rootless"} })
	for gateway, want := range map[netip.Prefix]error{{}: nil,
		netip.MustParsePrefix("10.0.1.2/24"): engineclient.ErrRootless} {
		_, err := bridges.NewNetworks(e, "node").Make(t.Context(), bridges.Bridge(swarm.Network{ID: "net"}, gateway))
		if !errors.Is(err, want) {
			t.Errorf("gateway %v: got %v, want %v", gateway, err, want)
		}
	}
}
