package firewallcheck

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/google/nftables"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file reads the machine's firewalls (iptables, ufw, firewalld, nftables), so that each can be tested in a network
// namespace. It also builds the command that an administrator can run to allow a flow: one kind of connection that the
// cluster needs (check.go).

// firewall is a table of rules. A packet must pass every table, so no rule in another one can allow it.
type firewall struct {
	name  string
	rules string
	// load is the command that reads the rules.
	load []string
	// allow returns the command that allows a flow.
	allow func(flow) string
}

// readFirewalls returns the tables that may block traffic of the cluster.
func readFirewalls(ctx context.Context) ([]firewall, error) {
	all, err := readNftables(ctx)
	rules, saveErr := command.Output(ctx, "", "iptables-save", "-t", "filter")
	if !errors.Is(saveErr, exec.ErrNotFound) {
		err = errors.Join(err, saveErr)
	}
	if !slices.ContainsFunc(strings.Split(rules, "\n"), mayBlock) {
		return all, err
	}
	f := firewall{name: "iptables", rules: rules, load: []string{"iptables-restore"}, allow: allowInIptables}
	switch {
	case strings.Contains(rules, "-j ufw-user-input"):
		f.name, f.allow = "ufw", allowInUfw
	case strings.Contains(rules, "-j INPUT_ZONES"):
		f.name, f.allow = "firewalld", allowInFirewalld(rules)
	}
	return append(all, f), err
}

// mayBlock reports whether a line of iptables-save may block traffic of the cluster. The lines of Docker and of the
// mesh do not.
func mayBlock(line string) bool {
	for _, harmless := range []string{"-j ACCEPT", "-j RETURN", "-j DOCKER", "-j MINISWARM"} {
		if strings.Contains(line, harmless) {
			return false
		}
	}
	return slices.ContainsFunc([]string{":INPUT DROP", "-A INPUT ", "-A FORWARD ", "-A DOCKER-USER "},
		func(prefix string) bool { return strings.HasPrefix(line, prefix) })
}

// readNftables returns the tables that filter arriving packets, without those of iptables, Docker and the mesh.
func readNftables(ctx context.Context) (all []firewall, err error) {
	chains, err := new(nftables.Conn).ListChains()
	if errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("the daemon needs root's capability CAP_NET_ADMIN to list nftables chains: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("the daemon cannot read the firewall's rules: %w", err)
	}
	families := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyINet: "inet"}
	var tables []string
	hooks := map[string]map[nftables.ChainHook]string{} // names of chains, by table
	for _, c := range chains {
		family, ok := families[c.Table.Family]
		if !ok || c.Hooknum == nil || c.Type != nftables.ChainTypeFilter ||
			*c.Hooknum != *nftables.ChainHookInput && *c.Hooknum != *nftables.ChainHookForward ||
			family == "ip" && (c.Name == "INPUT" || c.Name == "FORWARD") ||
			c.Table.Name == nft.TableName || c.Table.Name == "docker-bridges" {
			continue
		}
		table := family + " " + c.Table.Name
		if hooks[table] == nil {
			tables, hooks[table] = append(tables, table), map[nftables.ChainHook]string{}
		}
		if hooks[table][*c.Hooknum] == "" || c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
			hooks[table][*c.Hooknum] = c.Name
		}
	}
	for _, table := range tables {
		rules, listErr := command.Output(ctx, "", "nft", "list", "table", table)
		if listErr != nil {
			err = errors.Join(err, listErr)
			continue
		}
		f := firewall{
			name:  "nftables table " + table,
			rules: ownerFlag.ReplaceAllString(rules, ""),
			load:  []string{"nft", "-f", "-"},
			allow: allowInNftables(table, hooks[table]),
		}
		if table == "inet firewalld" {
			f.name, f.allow = "firewalld", allowInFirewalld(rules)
		}
		all = append(all, f)
	}
	return all, err
}

// ownerFlag matches the flag with which the copy of a table would end with the command that loads it.
var ownerFlag = regexp.MustCompile(`(?m)^\s*flags owner.*$`)

func allowInIptables(f flow) string {
	switch f.purpose {
	case dnsServer:
		return fmt.Sprintf("iptables -I INPUT -i %s+ -p %v --dport 53 -j ACCEPT", plan.BridgeName(""), f.protocol)
	case toReplica:
		return fmt.Sprintf("iptables -I FORWARD -m connmark --mark %#x/%#x -j MINISWARM", plan.MarkOurs, plan.MarkMask)
	}
	return fmt.Sprintf("iptables -I INPUT -p %v --dport %d -j ACCEPT", f.protocol, f.to.Port())
}

func allowInUfw(f flow) string {
	switch f.purpose {
	case dnsServer:
		return fmt.Sprintf("ufw prepend allow in on %s+ to any port 53", plan.BridgeName(""))
	case toReplica:
		return fmt.Sprintf("ufw route prepend allow to %v", f.network.Subnet)
	}
	return "ufw allow " + f.port()
}

// zoneOption returns firewall-cmd's option for the zone of a device, "" if the rules do not show the zone. Without the
// option, firewall-cmd may advise the zone docker, which is wrong.
func zoneOption(rules, device string) string {
	for _, condition := range []string{`iifname "` + regexp.QuoteMeta(device) + `" `, ""} { // none: the default zone
		toZone := regexp.MustCompile(`(?m)^\s*` + condition + `(?:goto|jump) filter_IN_([\w-]+)`)
		for _, m := range toZone.FindAllStringSubmatch(rules, -1) {
			// Each zone and each policy has a chain for what it allows.
			if !strings.HasPrefix(m[1], "policy_") && strings.Contains(rules, "chain filter_IN_"+m[1]+"_allow ") {
				return "--zone=" + m[1] + " "
			}
		}
	}
	return ""
}

func allowInFirewalld(rules string) func(flow) string {
	return func(f flow) string {
		options := []string{zoneOption(rules, f.device) + "--add-port=" + f.port()}
		switch f.purpose {
		case dnsServer:
			options = []string{"--zone=docker --add-interface=" + plan.BridgeName("") + "+"}
		case toReplica:
			// Engines from 27 on add such a policy themselves. The mesh's own rules admit only published ports.
			options = []string{
				"--new-policy=miniswarm",
				"--policy=miniswarm --add-ingress-zone=ANY",
				"--policy=miniswarm --add-egress-zone=docker",
				"--policy=miniswarm --set-target=ACCEPT",
			}
		}
		const permanent = "firewall-cmd --permanent "
		return permanent + strings.Join(options, " && "+permanent) + " && firewall-cmd --reload"
	}
}

func allowInNftables(table string, chains map[nftables.ChainHook]string) func(flow) string {
	return func(f flow) string {
		hook, match := nftables.ChainHookInput, fmt.Sprintf("%v dport %d", f.protocol, f.to.Port())
		switch f.purpose {
		case dnsServer:
			match = fmt.Sprintf(`iifname "%s*" %s`, plan.BridgeName(""), match)
		case toReplica:
			hook, match = nftables.ChainHookForward, fmt.Sprintf("ct mark and %#x == %#x", plan.MarkMask, plan.MarkOurs)
		}
		return fmt.Sprintf("nft insert rule %s %s %s accept", table, chains[*hook], match)
	}
}
