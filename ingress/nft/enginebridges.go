package nft

import (
	"fmt"
	"strings"

	"github.com/google/nftables"
)

// EngineBridges6 returns the bridges for which an engine with the nftables backend filters IPv6. There are none with
// the iptables backend.
func EngineBridges6() (bridges []string, err error) {
	chains, err := new(nftables.Conn).ListChainsOfTableFamily(nftables.TableFamilyIPv6)
	if err != nil {
		return nil, fmt.Errorf("list the engine's nftables chains: %w", err)
	}
	for _, c := range chains {
		if bridge, ok := strings.CutPrefix(c.Name, "filter-forward-in__"); ok && c.Table.Name == "docker-bridges" {
			bridges = append(bridges, bridge)
		}
	}
	return bridges, nil
}
