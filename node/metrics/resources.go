package metrics

// resourceSeries are about this node alone, so that the leader's series do not grow with the cluster.
var resourceSeries = []series{
	{
		group:  "Agent",
		name:   "miniswarm_agent_cpus",
		help:   "CPUs of this node: reserved by its tasks, or free.",
		labels: []string{"state"},
		read:   func(v *View, emit emit) { emitResource(v, emit, v.Total.NanoCPUs, v.Reserved.NanoCPUs, 1e9) },
	},
	{
		group:  "Agent",
		name:   "miniswarm_agent_memory_bytes",
		help:   "Memory of this node: reserved by its tasks, or free.",
		labels: []string{"state"},
		read:   func(v *View, emit emit) { emitResource(v, emit, v.Total.MemoryBytes, v.Reserved.MemoryBytes, 1) },
	},
}

func emitResource(v *View, emit emit, total, reserved int64, unit float64) {
	if v.Agent != nil {
		emit(float64(reserved)/unit, "reserved")
		emit(float64(max(0, total-reserved))/unit, "free")
	}
}
