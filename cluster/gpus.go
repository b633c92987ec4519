package cluster

import (
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
)

// FeatureGPURequests is needed of nodes that run a container with the long form of [LabelGPUs].
var FeatureGPURequests = Feature{Level: 10, Name: "a GPU request with a runtime, capabilities or several devices"}

// longGPUs begins the long form of [LabelGPUs], and JSON follows. Older versions refuse it because of the "=".
const longGPUs = "requests="

// GPURequests is the meaning of [LabelGPUs].
type GPURequests struct {
	Devices []container.DeviceRequest `json:",omitempty"`
	Runtime string                    `json:",omitempty"`
}

// Label returns the value of [LabelGPUs], in a short form if one means the same.
func (r GPURequests) Label() string {
	if len(r.Devices) == 1 && r.Runtime == "" {
		d := r.Devices[0]
		if d.Driver == "nvidia" { // the engine finds it by the capability
			d.Driver = ""
		}
		for _, text := range []string{"all", strconv.Itoa(d.Count), "device=" + strings.Join(d.DeviceIDs, ",")} {
			if short, err := parseGPUs(text); err == nil && reflect.DeepEqual(short.Devices[0], d) {
				return text
			}
		}
	}
	text, _ := json.Marshal(r) // it has only texts and numbers
	return longGPUs + string(text)
}

func parseGPUs(text string) (r GPURequests, err error) {
	if long, ok := strings.CutPrefix(text, longGPUs); ok {
		if err = json.Unmarshal([]byte(long), &r); err == nil && r.Runtime != "" && r.Runtime != "nvidia" {
			err = errors.New("the only runtime for GPUs is nvidia")
		}
		return r, err
	}
	r.Devices = []container.DeviceRequest{{Capabilities: [][]string{{"gpu"}}}}
	d := &r.Devices[0]
	if text == "all" {
		d.Count = -1
		return r, nil
	}
	if n, err := strconv.Atoi(text); err == nil {
		if d.Count = n; n < 1 {
			return r, errors.New("the number of GPUs must be at least 1")
		}
		return r, nil
	}
	d.DeviceIDs = list(strings.TrimPrefix(text, "device="))
	for _, id := range d.DeviceIDs {
		if id == "" || strings.ContainsAny(id, " =") {
			return r, errors.New(`use "all", a number, or ids separated by commas`)
		}
	}
	return r, nil
}

// GPUCount returns how many GPUs a container asks for by a count. It reserves them on a node that declares its GPUs.
// c may be nil.
func GPUCount(c *swarm.ContainerSpec) (n int64) {
	if c == nil || c.Labels[LabelGPUs] == "" {
		return 0
	}
	r, _ := parseGPUs(c.Labels[LabelGPUs]) // ParseExtras refuses a malformed value
	for _, d := range r.Devices {
		n += int64(max(d.Count, 0))
	}
	return n
}

// DeclaredGPUs returns the first kind of named generic resource that ends in "GPU", in any case, and its names.
func DeclaredGPUs(resources []swarm.GenericResource) (kind string, ids []string) {
	for _, r := range resources {
		n := r.NamedResourceSpec
		if n != nil && (n.Kind == kind || kind == "" && strings.HasSuffix(strings.ToUpper(n.Kind), "GPU")) {
			kind, ids = n.Kind, append(ids, n.Value)
		}
	}
	return kind, ids
}
