package engineapi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// retainedLog is what a node keeps of the service shop_web: the task of each second, from 1 on.
func retainedLog(tasks ...string) logReader {
	return func(_ context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
		since, _ := time.Parse(time.RFC3339Nano, req.Since)
		for i, id := range tasks {
			m := protocol.LogMessage{Timestamp: time.Unix(int64(i+1), 0), Data: fmt.Appendln(nil, i+1),
				Task: &protocol.RemovedTask{ID: id, ServiceID: "shopweb", Slot: 7, OneOff: id == "oneoff"}}
			if id != "" && !m.Timestamp.Before(since) && req.Kept.Includes("shopweb") && strings.HasPrefix(id, req.Kept.Task) {
				if err := each(m); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func TestRetainedLogsAreMergedWithThoseOfExistingTasks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	removed := func(context.Context, protocol.LogRequest, func(protocol.LogMessage) error) error {
		return errors.New("was removed there")
	}
	// web1 is removed just after its log was opened, and web3 just before.
	w.addLogging("shop", "web", timedLog([]int{2, 4}), timedLog([]int{6, 7}, 8))
	w.addLogging("shop", "db")
	w.control.put(t, aTask("web3", aService("shopweb", "shop_web", 1), 3, "node1", swarm.TaskStateFailed))
	w.control.setLog("web3", removed)
	const old = "abcdefghijklmnop"
	w.control.setLog("kept on node1", retainedLog(old, "web1", old, "web1", "web3"))
	for path, want := range map[string]string{
		"/miniswarm/services/shop_web/logs?":               "2 4 6 7",
		"/miniswarm/services/shop_web/logs?since=1":        "1 2 3 4 5 6 7",
		"/miniswarm/services/shop_web/logs?since=3&tail=4": "4 5 6 7",
		"/miniswarm/services/shop_web/logs?until=4&tail=3": "2 3 4",
		"/miniswarm/stacks/shop/logs?since=3&until=6":      "3 4 5 6",
		"/miniswarm/stacks/shop/logs?until=2&follow=1":     "1 2",
		"/miniswarm/stacks/shop/logs?since=1&service=db":   "",
		"/miniswarm/tasks/abcdefghijkl/logs?since=1":       "1 3",
		"/miniswarm/tasks/web2/logs?until=6&tail=1":        "6",
		"/services/shop_web/logs?since=1":                  "1 2 3 4 5 6 7",
	} {
		body, _ := w.logBody(path + "&stdout=1")
		if stdout, _, err := demux(t, body); err != nil || strings.Join(strings.Fields(stdout), " ") != want {
			t.Errorf("%s: %q, %v; want %s", path, stdout, err, want)
		}
	}
	for _, query := range []string{"since=1", "until=99999999999"} {
		next, _ := w.following("/services/shop_web/logs?stdout=1&follow=1&" + query)
		for want := 1; want <= 8; want++ {
			if got := next(); got != fmt.Sprint(want) {
				t.Fatalf("followed with %s: %q, want %d", query, got, want)
			}
		}
	}
	const mistyped = "/miniswarm/tasks/shopfrontend/logs?stdout=1&follow=1&since=1"
	if body, _ := w.logBody(mistyped); !strings.Contains(body, "no such task or service: shopfrontend") {
		t.Errorf("following a mistyped name: %q", body)
	}
	for path, want := range map[string]string{
		"/miniswarm/services/shop_web/logs?": "task.id=" + old +
			",miniswarm.node.name=vm1,miniswarm.service.name=shop_web,miniswarm.task.slot=7 1\n",
		"/services/shop_web/logs?":            "task.id=" + old + ".removed.7 1\n",
		"/miniswarm/tasks/zzzzzzzzzzzz/logs?": "no such task or service: zzzzzzzzzzzz",
	} {
		if body, _ := w.logBody(path + "stdout=1&details=1&until=1"); !strings.Contains(body, want) {
			t.Errorf("%s: %q, want %q", path, body, want)
		}
	}
	// Docker's command inspects the task of each line.
	if a := w.do("GET", "/tasks/"+old+".removed.7", nil); a.status != 200 ||
		!strings.Contains(a.body, `"ID":"`+old+`"`) || !strings.Contains(a.body, `"Slot":7`) {
		t.Errorf("%d %s", a.status, a.body)
	}
	w.refused("GET", "/tasks/"+old, nil, 404, "task "+old+" not found")
}

func TestRetainedLogsAreReadThroughAFollower(t *testing.T) {
	t.Parallel()
	leader := newWorld(t)
	f := follower(t, leader)
	leader.addLogging("shop", "web", timedLog([]int{2}))
	f.addLogging("shop", "web", nil)
	leader.control.setLog("kept on node1", retainedLog("abcdefghijkl", "web1", "mnopqrstuvwx", "mnopqrstuvwx"))
	for path, want := range map[string]string{
		"/miniswarm/services/shop_web/logs?until=3":  "1 2 3",
		"/miniswarm/tasks/mnopqrstuvwx/logs?since=1": "3 4",
	} {
		body, _ := f.logBody(path + "&stdout=1")
		if stdout, _, err := demux(t, body); err != nil || strings.Join(strings.Fields(stdout), " ") != want {
			t.Errorf("%s: %q, %v; want %s", path, stdout, err, want)
		}
	}
}

func TestRetainedLinesOfAOneOffTaskAreNamedSo(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addLogging("shop", "web")
	w.control.setLog("kept on node1", retainedLog("oneoff"))
	body, _ := w.logBody("/miniswarm/services/shop_web/logs?stdout=1&details=1&since=1")
	if !strings.Contains(body, "service.id=shopweb,") || !strings.Contains(body, "=shop_web,miniswarm.task.slot=run 1") {
		t.Errorf("%q", body)
	}
}

func TestFollowedLogEndsAtItsTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	until := int(time.Now().Unix()) + 1
	w.addLogging("shop", "web", timedLog([]int{2}, until+1))
	w.control.setLog("kept on node1", retainedLog("abcdefghijkl"))
	body, _ := w.logBody(fmt.Sprint("/miniswarm/stacks/shop/logs?stdout=1&follow=1&until=", until))
	if stdout, _, err := demux(t, body); err != nil || stdout != "1\n2\n" || time.Now().Unix() < int64(until) {
		t.Errorf("%q, %v", stdout, err)
	}
}

func TestNodeThatIsDownMayHaveRetainedLogs(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.addLogging("shop", "web", timedLog([]int{2}))
	down := aNode("node2", "vm2")
	down.Status.State = swarm.NodeStateDown
	longDown := aNode("node3", "vm3")
	longDown.Status.State = swarm.NodeStateDown
	w.control.now = time.Now().AddDate(0, 0, -8)
	w.control.put(t, longDown)
	w.control.now = time.Now()
	w.control.put(t, down)
	const named = "node vm2 is down, and may have logs of removed tasks"
	for since, want := range map[string]bool{"0": false, "1": true, "9999999999": false} {
		body, _ := w.logBody("/services/shop_web/logs?stdout=1&since=" + since)
		if strings.Contains(body, named) != want || strings.Contains(body, "vm3") {
			t.Errorf("since %s: %q", since, body)
		}
	}
}
