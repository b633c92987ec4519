package doctor

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// kernelOptions are the build options of the optional features, by the features' names.
var kernelOptions = map[string]string{
	"nftables on bridges": "CONFIG_NF_TABLES_BRIDGE",
	"conntrack zones":     "CONFIG_NF_CONNTRACK_ZONES",
	"br_netfilter":        "CONFIG_BRIDGE_NETFILTER",
}

// kernel tests the kernel features that published ports and overlay networks need, for 'miniswarm doctor'. A missing
// feature is a failure (Broken), or a warning (Bad) if it is optional.
func kernel() []problems.Finding {
	const check = "kernel"
	var out []problems.Finding
	var names []string
	for _, f := range ingress.Features() {
		switch {
		case f.Err != nil && f.Optional != "":
			out = append(out, problems.Warn(check, "Use a kernel with "+cmp.Or(kernelOptions[f.Name], "this feature")+".",
				"cannot use %s (%v), so %s", f.Name, f.Err, f.Optional))
		case errors.Is(f.Err, os.ErrPermission):
			out = append(out, problems.Fail(check, "Run miniswarm as root. If it runs in a container, make that privileged.",
				"no permission to use %s", f.Name))
		case f.Err != nil && f.Name == "network namespaces": // they are never a module
			out = append(out, problems.Fail(check,
				"Use a kernel with CONFIG_NET_NS, and check that the sysctl user.max_net_namespaces allows one more.",
				"cannot use %s: %v", f.Name, f.Err))
		case f.Err != nil:
			out = append(out, problems.Fail(check,
				"Load this feature's module with modprobe (nf_tables, vxlan, bridge or nf_conntrack), "+
					"or use a kernel that has it. Published ports and overlay networks need it.",
				"cannot use %s: %v", f.Name, f.Err))
		default:
			names = append(names, f.Name)
		}
	}
	if len(names) > 0 {
		out = append(out, problems.Pass(check, "%s", strings.Join(names, ", ")))
	}
	return out
}

// settings checks the kernel's settings below root.
func settings(root string) []problems.Finding {
	const check = "settings"
	read := func(key string) string {
		b, err := os.ReadFile(filepath.Join(root, key))
		if err != nil {
			return ""
		}
		return strings.TrimSpace(string(b))
	}
	var out []problems.Finding
	if b, err := os.ReadFile(filepath.Join(root, "net/ipv4/ip_forward")); err != nil {
		out = append(out, problems.Fail(check, "Make sure that /proc/sys is mounted and that miniswarm may read it.",
			"cannot read net.ipv4.ip_forward, which must be 1 for containers to be reached: %v", err))
	} else if v := strings.TrimSpace(string(b)); v != "1" {
		out = append(out, problems.Fail(check,
			"1. Run 'sysctl -w net.ipv4.ip_forward=1'. "+
				"2. Add net.ipv4.ip_forward=1 to /etc/sysctl.d/99-ip-forward.conf, "+
				"because Docker's nftables backend does not set it at boot. "+
				"3. If it changes again, find out which program resets it.",
			"net.ipv4.ip_forward is %q: containers cannot be reached through this machine", v))
	}
	count, limit := number(read("net/netfilter/nf_conntrack_count")), number(read("net/netfilter/nf_conntrack_max"))
	if limit > 0 && count > limit*9/10 {
		out = append(out, problems.Warn(check, "Run 'sysctl -w net.netfilter.nf_conntrack_max="+strconv.Itoa(2*limit)+"'.",
			"the kernel tracks %d connections, and its limit is %d: new connections will soon fail", count, limit))
	}
	if len(out) > 0 {
		return out
	}
	says := "ip_forward 1"
	for _, k := range []string{"net/ipv4/conf/all/rp_filter", "net/bridge/bridge-nf-call-iptables"} {
		if v := read(k); v != "" {
			says += ", " + filepath.Base(k) + " " + v
		}
	}
	return []problems.Finding{problems.Pass(check, "%s", says)}
}

// number returns 0 if s is no number.
func number(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0
	}
	return n
}
