package nft

import (
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
)

// engineTable names the tables of an engine with the nftables backend.
const engineTable = "docker-bridges"

// HasEngineTable reports whether an engine with the nftables backend has its table for IPv4.
func HasEngineTable() (bool, error) { return hasTable(engineTable) }

func hasTable(name string) (bool, error) {
	tables, err := new(nftables.Conn).ListTablesOfFamily(nftables.TableFamilyIPv4)
	if err != nil {
		return false, fmt.Errorf("list the nftables tables: %w", err)
	}
	return slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == name }), nil
}

// EngineBridges6 returns the bridges for which an engine with the nftables backend filters IPv6. There are none with
// the iptables backend.
func EngineBridges6() (bridges []string, err error) {
	chains, err := new(nftables.Conn).ListChainsOfTableFamily(nftables.TableFamilyIPv6)
	if err != nil {
		return nil, fmt.Errorf("list the engine's nftables chains: %w", err)
	}
	for _, c := range chains {
		if bridge, ok := strings.CutPrefix(c.Name, "filter-forward-in__"); ok && c.Table.Name == engineTable {
			bridges = append(bridges, bridge)
		}
	}
	return bridges, nil
}
