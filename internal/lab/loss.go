package lab

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// loss is simulated packet loss: the share of the Ethernet frames between two hosts that the switch drops. The switch
// connects the lab's simulated hosts (network.go).
type loss struct {
	// From and To are names of hosts; "" is everybody, the machine and the registry included.
	From, To string
	// Percent of the frames are lost; 100 is a cable that is broken in this one direction.
	Percent int
}

func (f loss) String() string {
	return fmt.Sprintf("%s->%s loses %d%%", cmp.Or(f.From, "all"), cmp.Or(f.To, "all"), f.Percent)
}

func (f loss) touches(host string) bool { return f.From == host || f.To == host }

// Lose drops a percentage of the frames from one host to another. An empty name means all hosts, the machine and the
// registry. A later call for the same direction replaces the percentage. 0, or Heal of either host, ends the loss.
func (l *Lab) Lose(ctx context.Context, from, to string, percent int) error {
	if percent < 0 || percent > 100 {
		return fmt.Errorf("cannot drop %d%% of the packets: use 0 to 100%%", percent)
	}
	if from == to {
		return fmt.Errorf("cannot drop packets from %q to %q: name two different hosts", from, to)
	}
	return l.changeLosses(ctx, func(r *record) error {
		for _, name := range []string{from, to} {
			if name == "" {
				continue
			}
			if _, err := r.host(name); err != nil {
				return err
			}
		}
		r.Losses = slices.DeleteFunc(r.Losses, func(f loss) bool { return f.From == from && f.To == to })
		if percent > 0 {
			r.Losses = append(r.Losses, loss{from, to, percent})
		}
		return nil
	})
}

// changeLosses changes the record and the rules of the switch under the lab's lock.
func (l *Lab) changeLosses(ctx context.Context, change func(*record) error) error {
	if err := Check(); err != nil {
		return err
	}
	return l.update(ctx, func(r *record) error {
		before := slices.Clone(r.Losses)
		if err := change(r); err != nil {
			return err
		}
		if slices.Equal(before, r.Losses) {
			return nil
		}
		return l.fabric().lose(ctx, r.Losses)
	})
}

// lose replaces the drop rules of the switch. A port has the name of its host, so the rules stay valid
// when the host boots again.
func (f fabric) lose(ctx context.Context, losses []loss) error {
	if _, err := f.inSwitch(ctx, lossRules(f.network, losses), "nft", "-f", "-"); err != nil {
		return withHint(fmt.Errorf("cannot set the packet loss of the lab's switch: %w", err),
			"Packet loss needs a kernel with nftables for bridges (NF_TABLES_BRIDGE) and nft_numgen. "+
				"Cutting a host off completely does not.")
	}
	return nil
}

// lossRules returns the whole table, which nft replaces in one transaction.
func lossRules(network string, losses []loss) string {
	// A cloud decides before it routes, because a test may delay packets by routing them through another device.
	table, forwardHook, outgoing := "table bridge lab", "forward", "oifname"
	if network == networkCloud {
		table, forwardHook, outgoing = "table inet lab", "prerouting", "fib daddr oifname"
	}
	var forward, input, output strings.Builder
	for _, l := range losses {
		verdict := "drop"
		if l.Percent < 100 {
			verdict = fmt.Sprintf("numgen random mod 100 < %d drop", l.Percent)
		}
		fmt.Fprintf(&forward, "\t\t%s%s%s\n", portsOf("iifname", l.From), portsOf(outgoing, l.To), verdict)
		// The registry runs in the switch's namespace, so its traffic is not forwarded.
		if l.To == "" && forwardHook == "forward" {
			fmt.Fprintf(&input, "\t\t%s%s\n", portsOf("iifname", l.From), verdict)
		}
		if l.From == "" {
			fmt.Fprintf(&output, "\t\t%s%s\n", portsOf("oifname", l.To), verdict)
		}
	}
	chain := func(name string, rules strings.Builder) string {
		return fmt.Sprintf("\tchain %s {\n\t\ttype filter hook %s priority 0; policy accept;\n%s\t}\n", name, name,
			rules.String())
	}
	return fmt.Sprintf("%s\ndelete %[1]s\n%[1]s {\n", table) + chain(forwardHook, forward) +
		chain("input", input) + chain("output", output) + "}\n"
}

// portsOf returns the expression that compares a device with the ports of a host, or nothing for all hosts.
func portsOf(device, host string) string {
	if host == "" {
		return ""
	}
	return fmt.Sprintf("%s { %q, %q } ", device, host, host+publicSuffix)
}
