//go:build !linux || client

package labcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

// Command returns a placeholder for the help, because a client has no lab.
func Command(*cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "lab", Usage: "Run a multi-host test cluster on this machine", Category: cmdenv.GroupTools,
	}
}

// HostOf returns "", because a client has no lab.
func HostOf(string) string { return "" }

// NameFlag returns "", because a client has no lab.
func NameFlag(string) string { return "" }

// Hosts returns nil, because a client has no lab.
func Hosts([]string) []string { return nil }
