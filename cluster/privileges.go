package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
)

// Docker Swarm has no privileged containers, devices and GPUs for services, and its API has no fields for them. In
// miniswarm a service asks for them with labels of its containers. Only nodes that allow them, with a label of their
// own, run such containers.
const (
	// LabelAllow is a label of a node's spec: a list of "privileged", "devices" and "gpus", separated by commas.
	LabelAllow = "miniswarm.allow"
	// LabelPrivileged asks for a privileged container: "true" or "false".
	LabelPrivileged = "miniswarm.privileged"
	// LabelDevices asks for devices of the node, separated by commas: PATH[:PATH-IN-CONTAINER[:rwm]].
	LabelDevices = "miniswarm.devices"
	// LabelGPUs asks for GPUs: "all", a number, or ids separated by commas. A single id that is a number needs
	// "device=" before it. Requests that these forms cannot express are written by [GPURequests.Label].
	LabelGPUs = "miniswarm.gpus"
	// LabelPID with the value "host" asks for the node's PID namespace. The container can then signal the node's
	// processes, so the node must allow privileged containers.
	LabelPID = "io.miniswarm.pid"
)

// HasHostPID reports whether a container shares its node's PID namespace. c may be nil.
func HasHostPID(c *swarm.ContainerSpec) bool { return c != nil && c.Labels[LabelPID] == "host" }

// Allowance says which of these a node allows or a container needs.
type Allowance struct{ Privileged, Devices, GPUs bool }

// Covers reports whether everything in need is allowed.
func (a Allowance) Covers(need Allowance) bool {
	return (a.Privileged || !need.Privileged) && (a.Devices || !need.Devices) && (a.GPUs || !need.GPUs)
}

// String returns the allowed words as LabelAllow has them.
func (a Allowance) String() string {
	var words []string
	for word, on := range a.words() {
		if *on {
			words = append(words, word)
		}
	}
	return strings.Join(words, ",")
}

// words yields each word with its field, in a fixed order.
func (a *Allowance) words() func(func(string, *bool) bool) {
	return func(yield func(string, *bool) bool) {
		_ = yield("privileged", &a.Privileged) && yield("devices", &a.Devices) && yield("gpus", &a.GPUs)
	}
}

// ParseAllowance reads a value of LabelAllow.
func ParseAllowance(text string) (Allowance, error) {
	var a Allowance
	for _, name := range strings.Split(text, ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		known := false
		for word, on := range a.words() {
			if word == name {
				*on, known = true, true
			}
		}
		if !known {
			return a, fmt.Errorf("unknown value %q: use privileged, devices or gpus", name)
		}
	}
	return a, nil
}

// Allowed returns what a node allows. A label with an unknown word allows nothing.
func Allowed(n *Node) Allowance {
	a, err := ParseAllowance(n.Spec.Labels[LabelAllow])
	if err != nil {
		return Allowance{}
	}
	return a
}

// Needs returns what a container needs its node to allow. It is called often and costs little.
func Needs(c *swarm.ContainerSpec) Allowance {
	if c == nil || len(c.Labels) == 0 {
		return Allowance{}
	}
	privileged := HasHostPID(c)
	if text := c.Labels[LabelPrivileged]; text != "" && !privileged {
		privileged, _ = strconv.ParseBool(text) // ParseExtras refuses a malformed value
	}
	return Allowance{Privileged: privileged, Devices: c.Labels[LabelDevices] != "", GPUs: c.Labels[LabelGPUs] != ""}
}

// Extras are the privileges, devices and GPUs that a container's labels ask for, as the engine takes them.
type Extras struct {
	Privileged bool
	Devices    []container.DeviceMapping
	GPUs       []container.DeviceRequest
	// Runtime is "nvidia", or empty for the engine's default.
	Runtime string
}

// ParseExtras reads the labels of a container. An error says which label is malformed.
func ParseExtras(labels map[string]string) (x Extras, err error) {
	if text := labels[LabelPrivileged]; text != "" {
		if x.Privileged, err = strconv.ParseBool(text); err != nil {
			return x, fmt.Errorf("label %s has the invalid value %q: use true or false", LabelPrivileged, text)
		}
	}
	for _, text := range list(labels[LabelDevices]) {
		d, err := parseDevice(text)
		if err != nil {
			return x, invalidLabel(LabelDevices, text, err)
		}
		x.Devices = append(x.Devices, d)
	}
	if text := labels[LabelGPUs]; text != "" {
		r, err := parseGPUs(text)
		if err != nil {
			return x, invalidLabel(LabelGPUs, text, err)
		}
		x.GPUs, x.Runtime = r.Devices, r.Runtime
	}
	return x, nil
}

// invalidLabel refuses the value of a label. The error that it wraps has the value and the reason but not the label,
// for callers whose user gave the value with a flag.
func invalidLabel(label, value string, reason error) error {
	return fmt.Errorf("label %s has the invalid value %w", label, fmt.Errorf("%q: %w", value, reason))
}

// list splits a list at its commas; an empty string is an empty list.
func list(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

func parseDevice(text string) (container.DeviceMapping, error) {
	parts := strings.Split(text, ":")
	d := container.DeviceMapping{PathOnHost: parts[0], PathInContainer: parts[0], CgroupPermissions: "rwm"}
	switch {
	case len(parts) == 2 && strings.Trim(parts[1], "rwm") == "" && parts[1] != "":
		d.CgroupPermissions = parts[1]
	case len(parts) > 1 && parts[1] != "":
		d.PathInContainer = parts[1]
	}
	if len(parts) == 3 {
		d.CgroupPermissions = parts[2]
	}
	switch {
	case len(parts) > 3:
		return d, errors.New("use PATH[:PATH-IN-CONTAINER[:rwm]]")
	case !strings.HasPrefix(d.PathOnHost, "/"), !strings.HasPrefix(d.PathInContainer, "/"):
		return d, errors.New("the device path must be absolute on the host and in the container, as in /dev/ttyUSB0")
	case d.CgroupPermissions == "" || strings.Trim(d.CgroupPermissions, "rwm") != "":
		return d, errors.New("device permissions are a combination of r, w and m (read, write, mknod)")
	}
	return d, nil
}
