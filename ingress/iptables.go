package ingress

import (
	"context"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
)

const (
	forward    = "FORWARD"
	dockerUser = "DOCKER-USER"
)

// iptablesChain is a chain of iptables or ip6tables.
type iptablesChain struct{ table, name string }

// These chains belong to the machine's administrator and to Docker.
var (
	inputChain      = iptablesChain{"filter", "INPUT"}
	forwardChain    = iptablesChain{"filter", forward}
	outputChain     = iptablesChain{"filter", "OUTPUT"}
	dockerUserChain = iptablesChain{"filter", dockerUser}
	rawChain        = iptablesChain{"raw", "PREROUTING"}
)

// rules returns the chain's rules in the output of iptables -S, without the chain's name. It drops the quotes that some
// versions put around every comment.
func (c iptablesChain) rules(list string) (all []string) {
	for line := range strings.Lines(list) {
		if rule, ok := strings.CutPrefix(strings.TrimSpace(line), "-A "+c.name+" "); ok {
			all = append(all, strings.ReplaceAll(rule, `"`, ""))
		}
	}
	return all
}

// target returns what follows a rule's -j.
func target(rule string) string {
	_, name, _ := strings.Cut(" "+rule, " -j ")
	return name
}

func chainExists(err error) bool { return strings.Contains(err.Error(), "already exists") }

func (f *firewall) command() string {
	if f.ipv6 {
		return "ip6tables"
	}
	return "iptables"
}

// iptables runs the command. With -w it waits for other programs that are changing rules.
func (f *firewall) iptables(ctx context.Context, args ...string) error {
	_, err := command.Output(ctx, "", f.command(), append([]string{"-w", "5"}, args...)...)
	return err
}

func (f *firewall) list(ctx context.Context, c iptablesChain) (string, error) {
	return command.Output(ctx, "", f.command(), "-w", "5", "-t", c.table, "-S", c.name)
}

// listing returns output of iptables -S that includes a chain.
type listing func(iptablesChain) (string, error)

// listOnce reads the whole filter table with one command, because each takes seconds on an overloaded machine. If nft
// has written a rule that iptables cannot print, the other chains can still be read one by one.
func (f *firewall) listOnce(ctx context.Context) listing {
	filter, err := command.Output(ctx, "", f.command(), "-w", "5", "-S")
	return func(c iptablesChain) (string, error) {
		if err == nil && c.table == "filter" {
			return filter, nil
		}
		return f.list(ctx, c)
	}
}

// restore applies lines of iptables-restore to a table, in one transaction.
func (f *firewall) restore(ctx context.Context, table, changes string) error {
	if changes == "" {
		return nil
	}
	_, err := command.Output(ctx, "*"+table+"\n"+changes+"COMMIT\n", f.command()+"-restore", "--noflush", "-w", "5")
	return err
}
