package compose

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestGPURequestsAreThoseOfCompose(t *testing.T) {
	type requests = []container.DeviceRequest
	reserve := func(list string) string { return "deploy: {resources: {reservations: {devices: [" + list + "]}}}" }
	gpu, all := [][]string{{"gpu"}}, []string{"nvidia.com/gpu=all"}
	for _, c := range []struct {
		keys string
		want cluster.Extras
		// short is the label that 0.10 wrote. Another one would replace the replicas, and need newer nodes.
		short string
	}{
		{reserve("{driver: nvidia, count: 1, capabilities: [gpu]}"),
			cluster.Extras{GPUs: requests{{Count: 1, Capabilities: gpu}}}, "1"},
		{reserve("{capabilities: [gpu]}"), cluster.Extras{GPUs: requests{{Count: -1, Capabilities: gpu}}}, "all"},
		{"gpus: [{driver: nvidia}]", cluster.Extras{GPUs: requests{{Count: -1, Capabilities: gpu}}}, "all"},
		{"gpus: [{device_ids: ['0'], capabilities: [gpu]}]",
			cluster.Extras{GPUs: requests{{DeviceIDs: []string{"0"}, Capabilities: gpu}}}, "device=0"},
		{keys: "runtime: nvidia", want: cluster.Extras{Runtime: "nvidia"}},
		{keys: reserve("{driver: nvidia, count: 1, capabilities: [gpu, compute, video], options: {a: b}}"),
			want: cluster.Extras{GPUs: requests{{Driver: "nvidia", Count: 1,
				Capabilities: [][]string{{"compute", "gpu", "video"}}, Options: map[string]string{"a": "b"}}}}},
		{keys: reserve("{capabilities: [utility]}"),
			want: cluster.Extras{GPUs: requests{{Count: -1, Capabilities: [][]string{{"utility"}}}}}},
		{keys: reserve("{device_ids: ['0'], capabilities: [gpu]}, {device_ids: ['1'], capabilities: [gpu]}"),
			want: cluster.Extras{GPUs: requests{
				{DeviceIDs: []string{"0"}, Capabilities: gpu}, {DeviceIDs: []string{"1"}, Capabilities: gpu}}}},
		{keys: reserve("{driver: cdi, device_ids: [nvidia.com/gpu=all], capabilities: [gpu]}"),
			want: cluster.Extras{GPUs: requests{{Driver: "cdi", DeviceIDs: all, Capabilities: gpu}}}},
		{keys: "devices: [nvidia.com/gpu=all, /dev/a]", want: cluster.Extras{
			Devices: []container.DeviceMapping{{PathOnHost: "/dev/a", PathInContainer: "/dev/a", CgroupPermissions: "rwm"}},
			GPUs:    requests{{Driver: "cdi", DeviceIDs: all, Capabilities: [][]string{nil}}}}},
	} {
		s := mustLoad(t, fileWith(web+"    "+c.keys+"\n"))
		spec := mustSpecs(t, s).Services[0]
		labels := spec.TaskTemplate.ContainerSpec.Labels
		got, err := cluster.ParseExtras(labels)
		if diff := cmp.Diff(c.want, got); err != nil || diff != "" || len(s.Notes) > 0 {
			t.Errorf("%s: %v, notes %v\n%s", c.keys, err, s.Notes, diff)
		}
		if !cluster.Needs(spec.TaskTemplate.ContainerSpec).GPUs {
			t.Errorf("%s runs on nodes that allow no GPUs", c.keys)
		}
		isNew := cluster.FeatureOf(&spec) == cluster.FeatureGPURequests
		if isNew != (c.short == "") || !isNew && labels[cluster.LabelGPUs] != c.short {
			t.Errorf("%s: label %s, needs new nodes: %t", c.keys, labels[cluster.LabelGPUs], isNew)
		}
		checkReadsBack(t, s)
	}
}
