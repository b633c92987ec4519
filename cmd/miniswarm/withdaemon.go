//go:build linux && !client

package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/lab"
	"github.com/miniswarm/miniswarm/node"
)

// This file has what other commands need of the daemon and the lab. The client has withoutdaemon.go instead.

const clientOnly = false

// checkWithoutDaemon checks this machine. The first finding is the one about the daemon.
func checkWithoutDaemon(ctx context.Context, c *cli.Context, daemon problems.Finding) problems.Report {
	const noDataPlane = "MINISWARM_NO_DATA_PLANE"
	settings, _ := localdaemon.ReadSettings() // without them, the default holds
	off, _ := strconv.ParseBool(cmp.Or(os.Getenv(noDataPlane), settings[noDataPlane]))
	machine := node.Machine(node.Config{StateDir: c.String("state-dir"), Engine: c.String("engine"), DataPlane: !off})
	findings := machine.Examine(ctx)
	problems.Sort(findings)
	return newReport(append([]problems.Finding{daemon}, findings...)...)
}

// labHostOf returns the name of the lab's host that a daemon's address belongs to. It returns "" for other addresses,
// and on that host itself.
func labHostOf(address string) string {
	labRoot := cmp.Or(os.Getenv(envLabRoot), lab.DefaultRoot)
	name := filepath.Base(filepath.Dir(address)) // a lab's host has its name in the path of its socket
	if own, _ := os.Hostname(); name == own || !strings.HasPrefix(address, "unix://"+labRoot+"/") {
		return ""
	}
	return name
}

// labNameFlag returns the flag that selects the lab of a lab host's address, or "" if commands use that lab anyway.
func labNameFlag(address string) string {
	name := filepath.Base(filepath.Dir(filepath.Dir(address)))
	if name == cmp.Or(os.Getenv(envLabName), defaultLab) {
		return ""
	}
	return " --name " + shellWord(name)
}

// labHosts returns the hosts of the lab that the command line or the environment names.
func labHosts(words []string) []string {
	name := clikit.FlagValue(words, cmp.Or(os.Getenv(envLabName), defaultLab), "name")
	l, err := lab.Open(clikit.FlagValue(words, os.Getenv(envLabRoot), "state-dir"), name)
	if err != nil {
		return nil
	}
	hosts, err := l.Hosts()
	if err != nil {
		return nil
	}
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return slices.Sorted(slices.Values(names))
}
