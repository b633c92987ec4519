package statuscode

import (
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// all has every code with arguments for its text.
var all = map[*Code][]any{
	InitFinished: nil,

	Started: nil, Evicted: nil, NoAddress: nil, NetworkFull: {"front"}, WaitsForVolume: {"vm1", "data", "it is down"},
	NoSuitableNode: nil, NotReady: {"1 node"}, NoResources: {"1 node"}, NoPlugin: {"1 node"}, Constraints: {"1 node"},
	Platform: {"1 node"}, NoDataPlane: {"1 node"}, NoPrivileged: {"1 node"}, NoDevices: {"1 node"}, NoGPUs: {"1 node"},
	HostPort: {"1 node"}, MaxReplicas: {"1 node"}, TooOld: {"1 node"}, NonZeroExit: {1}, OverMemoryLimit: {"1 GiB"},
	NodeOutOfMemory: nil, Unhealthy: nil, NoBindSource: nil, PullRefused: nil, InProgress: {"update"},
	AwaitsMember: {"db1"}, MemberFailed: {"db1"}, MemberLate: {"db1", "is down"}, ListensUnhealthy: nil,
	UpdateWaits: {"update", "no room"}, Paused: {"update"}, Completed: {"rollback"}, RolledBack: nil,
	TaskFailed: {"t1"}, NodeDown: {"vm1"}, NodeDrained: {"vm1"}, EngineLost: {"vm1"},
	VolumeMoving: {"data"}, VolumeUndecided: {"why"}, VolumeLost: {"data", "vm1", "advice"},
	VolumeExcluded: {"vm1", "data", "advice"}, VolumeMissing: {"data", "vm1", "advice"},
	ErrorRateExceeded: {"all fail"}, ErrorRateFine: nil, ErrorRateShared: nil, ErrorRateUnjudged: nil,
	ErrorRateAlone: nil, NotHealthyYet: {"why"}, HealthOverdue: {"why"}, PullFailed: nil,
	WaitsForPath: {"vm1", "/a", "down"}, NoMemory: {"1 node"}, Unmeasured: nil,
	Stopping: {"10s"}, Killed: {"10s"}, HandlerCut: nil, RequestsCut: {"2m0s"},
}

func TestTextsHaveTheirCodes(t *testing.T) {
	for c, args := range all {
		if text := c.Text(args...); c.format != "" && (!c.In(text) || strings.Contains(text, "%!")) {
			t.Errorf("%q does not have the code %s", text, c.pattern)
		}
	}
}

// These texts are in the stores and recordings of 16071de and ab99e912, and their nodes send them. Only add rows.
func TestReleasedTextsKeepTheirCodes(t *testing.T) {
	const (
		full   = " is full: remove services or replicas from it, or create it again with a larger --subnet"
		noIP   = "could not find an available IP"
		failed = " due to failure or early termination of task t1"
		none   = "no suitable node "
	)
	for text, want := range map[string][]*Code{
		"":                                     nil,
		"starting":                             nil,
		"started":                              {Started},
		"task rejected by constraint enforcer": {Evicted},

		noIP + " on network front":                    {NoAddress, NetworkFull},
		noIP + " on network front, which" + full:      {NoAddress, NetworkFull},
		noIP + " for node vm1 on network front":       {NoAddress},
		noIP + " while allocating VIP":                {NoAddress},
		"waits for node vm1, which has its volume v:": {WaitsForVolume},

		"no suitable node": {NoSuitableNode},
		none + "(2 nodes not available for new tasks)":                        {NoSuitableNode, NotReady},
		none + "(insufficient resources on 1 node)":                           {NoSuitableNode, NoResources},
		none + "(missing plugin on 2 nodes; unsupported platform on 1 node)":  {NoSuitableNode, NoPlugin, Platform},
		none + "(scheduling constraints not satisfied on 3 nodes)":            {NoSuitableNode, Constraints},
		none + "(published ports and overlay networks unavailable on 1 node)": {NoSuitableNode, NoDataPlane},
		none + "(no data plane on 2 nodes)":                                   {NoSuitableNode, NoDataPlane},
		none + "(node does not allow privileged containers (1 node))":         {NoSuitableNode, NoPrivileged},
		none + "(node does not allow devices (2 nodes))":                      {NoSuitableNode, NoDevices},
		none + "(node does not allow GPUs (1 node))":                          {NoSuitableNode, NoGPUs},
		none + "(host-mode port already in use on 1 node)":                    {NoSuitableNode, HostPort},
		none + "(max replicas per node limit exceed)":                         {NoSuitableNode, MaxReplicas},

		"task: non-zero exit (137): dockerexec: unhealthy container": {NonZeroExit, Unhealthy},
		"bind source path does not exist: /data":                     {NoBindSource},
		"pull access denied for web":                                 {PullRefused},

		"update in progress":       {InProgress},
		"rollback in progress":     {InProgress},
		"update waits: " + noIP:    {UpdateWaits},
		"update paused: no room":   {Paused},
		"rollback paused" + failed: {Paused, TaskFailed},
		"update rolled back" + failed + "; rollback waits: no room": {RolledBack, TaskFailed, UpdateWaits},
		"update completed": {Completed},
		"rollback completed: update rolled back" + failed: {Completed, TaskFailed},

		"node vm1 is down; restarts in 5s": {NodeDown},
		"node vm1 is drained":              {NodeDrained},
	} {
		for c := range all {
			if got := c.In(text); got != slices.Contains(want, c) {
				t.Errorf("%q has the code %s: %t", text, c.pattern, got)
			}
		}
		if got := NetworkFull.Object(text); NetworkFull.In(text) && got != "front" {
			t.Errorf("%q is about the network %q", text, got)
		}
		if got := TaskFailed.Object(text); TaskFailed.In(text) && got != "t1" {
			t.Errorf("%q is about the task %q", text, got)
		}
	}
}

func TestExportedTextsAreNotReworded(t *testing.T) {
	for _, c := range [][2]string{
		{cluster.EngineGoneMessage, "the Docker Engine does not answer"},
		{cluster.EndedWithEngineText, "the container stopped while the Docker Engine was not running"},
		{cluster.EndedWithSlowEngineText, "the container stopped while the Docker Engine was too slow to answer"},
		{protocol.UnhealthyText, "dockerexec: unhealthy container"},
	} {
		if c[0] != c[1] {
			t.Errorf("%q is stored and sent as %q", c[0], c[1])
		}
	}
}
