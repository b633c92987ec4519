package portforward

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Mapping names a port on this machine, 0 for any free one, and the port in the container that it leads to.
type Mapping struct{ Local, Remote uint16 }

// ParseMapping parses PORT, LOCAL:PORT or :PORT. Each may end in /tcp.
func ParseMapping(text string) (Mapping, error) {
	ports, protocol, _ := strings.Cut(strings.ToLower(strings.TrimSpace(text)), "/")
	if protocol != "" && protocol != "tcp" {
		return Mapping{}, fmt.Errorf("invalid port %q: only TCP can be forwarded", text)
	}
	if strings.Count(ports, ":") > 1 {
		return Mapping{}, fmt.Errorf("invalid port %q: leave out the address; the port is opened on 127.0.0.1 only", text)
	}
	left, right, two := strings.Cut(ports, ":")
	if !two {
		right = left
	}
	local, localErr := strconv.ParseUint(cmp.Or(left, "0"), 10, 16)
	remote, remoteErr := strconv.ParseUint(right, 10, 16)
	if localErr != nil || remoteErr != nil || remote == 0 {
		return Mapping{}, fmt.Errorf("invalid port %q: write PORT or LOCAL:PORT, with numbers from 1 to 65535", text)
	}
	return Mapping{uint16(local), uint16(remote)}, nil
}
