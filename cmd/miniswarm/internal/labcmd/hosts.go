//go:build linux && !client

package labcmd

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// HostOf returns the name of the lab's host that a daemon's address belongs to. It returns "" for other addresses,
// and on that host itself.
func HostOf(address string) string {
	labRoot := cmp.Or(os.Getenv(EnvRoot), lab.DefaultRoot)
	name := filepath.Base(filepath.Dir(address)) // a lab's host has its name in the path of its socket
	if own, _ := os.Hostname(); name == own || !strings.HasPrefix(address, "unix://"+labRoot+"/") {
		return ""
	}
	return name
}

// NameFlag returns the flag that selects the lab of a lab host's address, or "" if commands use that lab anyway.
func NameFlag(address string) string {
	name := filepath.Base(filepath.Dir(filepath.Dir(address)))
	if name == cmp.Or(os.Getenv(envLabName), defaultLab) {
		return ""
	}
	return " --name " + humanize.ShellWord(name)
}

// Hosts returns the hosts of the lab that the command line or the environment names.
func Hosts(words []string) []string {
	name := clikit.FlagValue(words, cmp.Or(os.Getenv(envLabName), defaultLab), "name")
	l, err := lab.Open(clikit.FlagValue(words, os.Getenv(EnvRoot), "state-dir"), name)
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
