package protocol

import (
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// ExposedPorts are the TCP ports that the image of a running task exposes, which only its node knows. Agents report
// them for tasks on the ingress network, because a domain may come later. They are in the details of the status, and
// for older nodes and clusters also in its message, before [IPv6].
type ExposedPorts []uint16

const (
	exposedSeparator = "; exposes "
	// MaxExposedPorts is how many ports a message has. An image may expose a range of thousands.
	MaxExposedPorts = 8
)

// ExposedPortsOf returns the ports that a task's node has reported.
func ExposedPortsOf(t *cluster.Task) ExposedPorts {
	if t.Details != nil && len(t.Details.ExposedPorts) > 0 {
		return t.Details.ExposedPorts
	}
	_, ports := CutExposedPorts(t.Status.Message)
	return ports
}

// CutExposedPorts splits the message of a task's status. plain has neither the ports nor [IPv6].
func CutExposedPorts(message string) (plain string, ports ExposedPorts) {
	message, _ = CutIPv6(message)
	plain, list, _ := strings.Cut(message, exposedSeparator)
	for word := range strings.SplitSeq(list, ", ") {
		if port, err := strconv.ParseUint(word, 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return plain, ports
}

// Message returns the message of a task's status with these ports in place of earlier ones, and without [IPv6].
func (p ExposedPorts) Message(message string) string {
	if message, _ = CutExposedPorts(message); len(p) > 0 {
		message += exposedSeparator + p.String()
	}
	return message
}

// String returns the first ports, as in "80, 443".
func (p ExposedPorts) String() string {
	var words []string
	for _, port := range p[:min(len(p), MaxExposedPorts)] {
		words = append(words, strconv.Itoa(int(port)))
	}
	return strings.Join(words, ", ")
}

// Only returns the port if there is exactly one, and otherwise 0.
func (p ExposedPorts) Only() uint16 {
	if len(p) != 1 {
		return 0
	}
	return p[0]
}
