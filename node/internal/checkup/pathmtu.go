package checkup

import (
	"cmp"
	"fmt"
	"os"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

const checkMTU = "path MTU"

// narrowPaths reports the paths that silently drop large packets. The first one is the narrowest. The hint is about the
// machines' interfaces: nodes fit their traffic to those, and so do the daemons' own connections.
func narrowPaths(paths []ingress.NarrowPath, err error) (found []problems.Finding) {
	if err != nil {
		return []problems.Finding{problems.Note(checkMTU, "not checked: %v", err)}
	}
	var narrow, smaller []string
	var hint string
	host, _ := os.Hostname()
	for _, p := range paths {
		peer := fmt.Sprintf("%s (%v, MTU %d)", p.NodeID, p.Addr, p.MTU)
		if p.PeerAdapts {
			smaller = append(smaller, peer)
			continue
		}
		narrow = append(narrow, peer)
		hint = cmp.Or(hint, fmt.Sprintf("1. Run 'ip link set dev %s mtu %d' on %s. "+
			"2. Set the same MTU on the interface of every other node. "+
			"3. Put it into the machines' network configuration, so that it survives a reboot.", p.Device, p.MTU, host))
	}
	if len(narrow) > 0 {
		found = append(found, problems.Fail(checkMTU, hint,
			"large packets are silently dropped between %s and %s, so large transfers hang", host, listSome(narrow)))
	}
	if len(smaller) > 0 {
		found = append(found, problems.Note(checkMTU,
			"%s has a larger MTU than %s: TCP works, but large UDP datagrams need the same MTU on all nodes",
			host, listSome(smaller)))
	}
	return found
}
