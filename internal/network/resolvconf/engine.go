package resolvconf

import (
	"encoding/json"
	"io/fs"
	"net/netip"
	"strings"
)

const (
	engineFile    = "etc/docker/daemon.json"
	enginePIDFile = "run/docker.pid"
)

// engineSettings are the DNS settings of the Docker Engine. Its API does not tell them.
type engineSettings struct {
	Servers []string `json:"dns"`
	Options []string `json:"dns-opts"`
}

// engine reads the engine's configuration file and its command line. The engine refuses a setting that is in both.
func (m Machine) engine() (s engineSettings) {
	flags := m.engineFlags()
	file := engineFile
	if named := flags["--config-file"]; len(named) > 0 {
		file = strings.TrimPrefix(named[len(named)-1], "/")
	}
	if text, err := fs.ReadFile(m.Root, file); err != nil || json.Unmarshal(text, &s) != nil {
		s = engineSettings{}
	}
	return engineSettings{append(s.Servers, flags["--dns"]...), append(s.Options, flags["--dns-opt"]...)}
}

// engineFlags returns the values of the running engine's long flags. The value of a flag that has none is nonsense.
func (m Machine) engineFlags() map[string][]string {
	pid, err := fs.ReadFile(m.Root, enginePIDFile)
	if err != nil {
		return nil
	}
	line, _ := fs.ReadFile(m.Root, "proc/"+strings.TrimSpace(string(pid))+"/cmdline")
	args, flags := strings.Split(string(line), "\x00"), map[string][]string{}
	for i, arg := range args[:len(args)-1] { // the line ends with a zero
		name, value, joined := strings.Cut(arg, "=")
		if !joined {
			value = args[i+1]
		}
		flags[name] = append(flags[name], value)
	}
	return flags
}

// EngineServers returns the DNS servers of the engine's dns setting. Containers use them instead of the machine's.
func (m Machine) EngineServers() (all []netip.Addr) {
	for _, list := range m.engine().Servers {
		for text := range strings.SplitSeq(list, ",") {
			if a, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil {
				all = append(all, a)
			}
		}
	}
	return all
}
