package checkup

import (
	"fmt"
	"os"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/node/doctor"
)

const checkMTU = "path MTU"

// narrowPaths reports the paths that silently drop large packets. The first one is the narrowest. The hint is about the
// machines' interfaces: the MTU option of a network would help neither existing networks nor the daemons' connections.
func narrowPaths(paths []ingress.NarrowPath, err error) []doctor.Finding {
	if err != nil {
		return []doctor.Finding{doctor.Note(checkMTU, "not checked: %v", err)}
	}
	if len(paths) == 0 {
		return nil
	}
	var peers []string
	for _, p := range paths {
		peers = append(peers, fmt.Sprintf("%s (%v, MTU %d)", p.NodeID, p.Addr, p.MTU))
	}
	host, _ := os.Hostname()
	hint := fmt.Sprintf("1. Run 'ip link set dev %s mtu %d' on %s. "+
		"2. Set the same MTU on the interface of every other node. "+
		"3. Put it into the machines' network configuration, so that it survives a reboot.",
		paths[0].Device, paths[0].MTU, host)
	return []doctor.Finding{doctor.Broken(checkMTU, hint,
		"large packets are silently dropped between %s and %s, so large requests and responses hang",
		host, listSome(peers))}
}
