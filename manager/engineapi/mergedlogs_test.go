package engineapi

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// timedLog is a log whose lines are their times in seconds. The later lines are written just before it is followed.
func timedLog(history []int, later ...int) logReader {
	return func(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
		all := history
		if req.Follow {
			all = append(history[:len(history):len(history)], later...)
		}
		if n, err := strconv.Atoi(req.Tail); err == nil {
			all = all[max(len(all)-n, 0):]
		}
		since, _ := time.Parse(time.RFC3339Nano, req.Since)
		for _, second := range all {
			if at := time.Unix(int64(second), 0); !at.Before(since) {
				if err := each(protocol.LogMessage{Timestamp: at, Data: fmt.Appendln(nil, second)}); err != nil {
					return err
				}
			}
		}
		if req.Follow {
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

// addLogging adds a service of a stack, with a task for each log.
func (w *world) addLogging(stack, name string, logs ...logReader) {
	svc := aService(stack+name, stack+"_"+name, 1)
	svc.Spec.Labels["com.docker.stack.namespace"] = stack
	w.control.put(w.t, aNode("node1", "vm1"), svc)
	w.control.setLog("kept on node1", retainedLog())
	for i, log := range logs {
		id := fmt.Sprint(name, i+1)
		w.control.setLog(id, log)
		w.control.put(w.t, aTask(id, svc, i+1, "node1", swarm.TaskStateRunning))
	}
}

func TestLogsAreInTheOrderOfTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addLogging("shop", "web", timedLog([]int{1, 4, 5, 8}), timedLog([]int{2, 6}))
	w.addLogging("shop", "db", timedLog([]int{3, 7}))
	w.addLogging("other", "app", timedLog([]int{9}))
	for path, want := range map[string]string{
		"/services/shop_web/logs?":                 "1 2 4 5 6 8",
		"/services/shop_web/logs?tail=2":           "2 5 6 8", // of each task, as in Swarm
		"/miniswarm/services/shop_web/logs?tail=2": "6 8",
		"/miniswarm/tasks/web2/logs?tail=1":        "6",
		"/miniswarm/stacks/shop/logs?":             "1 2 3 4 5 6 7 8",
		"/miniswarm/stacks/shop/logs?tail=3":       "6 7 8",
		"/miniswarm/stacks/shop/logs?tail=0":       "",
		"/miniswarm/stacks/shop/logs?since=7":      "7 8",
		"/miniswarm/stacks/shop/logs?service=db":   "3 7",
	} {
		body, _ := w.logBody(path + "&stdout=1")
		if stdout, _, err := demux(t, body); err != nil || strings.Join(strings.Fields(stdout), " ") != want {
			t.Errorf("%s: %q, %v; want %s", path, stdout, err, want)
		}
	}
	w.refused("GET", "/miniswarm/stacks/none/logs?stdout=1", nil, 404, "nothing found in stack: none")
	w.refused("GET", "/miniswarm/stacks/shop/logs?stdout=1&service=app", nil, 404,
		"stack shop has no service app; 'miniswarm stack services shop' lists its services")
}

func TestFollowedStackLosesAndRepeatsNoLine(t *testing.T) {
	t.Parallel()
	for _, meanwhile := range []int{3, 500} {
		w := newWorld(t)
		var later []int
		for i := range meanwhile {
			later = append(later, 5+i)
		}
		w.addLogging("shop", "web", timedLog([]int{1, 3}, later...), timedLog([]int{2, 4}))
		next, _ := w.following("/miniswarm/stacks/shop/logs?stdout=1&follow=1&tail=2")
		expect := func(lines ...int) {
			for _, want := range lines {
				if got := next(); got != strconv.Itoa(want) {
					t.Fatalf("got %q, want %d", got, want)
				}
			}
		}
		expect(append([]int{3, 4}, later...)...)
		w.addLogging("shop", "new", timedLog([]int{901, 902, 903}))
		expect(901, 902, 903)
	}
}
