package simload

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

var worlds = flag.Int("worlds", 400, "the number of services for TestAdviceComesTrue")

// The test reads the advice as a user does, since it is the sentence that must be true.
var (
	advisesReplicas = regexp.MustCompile(`add replicas(?:, for example (\d+) in all)?`)
	advisesMachines = regexp.MustCompile(`add (?:about|at least) (\d+) machines? like node(\d+)`)
)

// conditional reports whether the user must find out something before the advice applies.
func conditional(v usage.Verdict) bool {
	return v.Code == bottleneck.Unknown || strings.Contains(v.Advice, "unless requests mostly wait")
}

// remedies returns the worlds that result from each piece of advice.
func remedies(w world, v usage.Verdict) map[string]world {
	all, higher := map[string]world{}, w
	if strings.Contains(v.Advice, "--limit-cpu") {
		higher.limit *= 2
		all["a higher limit"] = higher
	}
	if strings.Contains(v.Advice, "make clients reconnect") {
		w.reached = 0
	}
	if m := advisesReplicas.FindStringSubmatch(v.Advice); m != nil {
		replicas, err := strconv.Atoi(m[1])
		if err != nil {
			replicas = 2 * len(w.placement)
		}
		all["more replicas"] = w.scaled(replicas)
	}
	if m := advisesMachines.FindStringSubmatch(v.Advice); m != nil {
		machines, _ := strconv.Atoi(m[1])
		like, _ := strconv.Atoi(m[2])
		all["more machines"] = w.withMachines(machines, w.cores[like])
	}
	return all
}

// fault returns what is false about a diagnosis, or "".
func fault(w world, o outcome, v usage.Verdict) string {
	compare := func(after outcome) string {
		return fmt.Sprintf("%.1f/s in %.4f s become %.1f/s in %.4f s", o.Answered, o.latency, after.Answered, after.latency)
	}
	// Conditional advice is for services whose requests mostly need a CPU.
	if applies := !conditional(v) || w.load.Wait.Seconds() < o.latency/2; applies && v.Code != bottleneck.Unknown {
		for name, next := range remedies(w, v) {
			if after := next.play(); after.Answered < 1.1*o.Answered && after.latency > 0.9*o.latency {
				return "with " + name + ", " + compare(after)
			}
		}
	}
	// A dependency of the model holds up no worker, so replicas cannot help a service that really waits for one.
	if v.Futile || v.Code == bottleneck.Waiting {
		after := w.scaled(2 * len(w.placement)).play()
		if after.Answered >= 1.1*o.Answered || after.latency <= o.latency*2/3 {
			return "with twice the replicas, " + compare(after)
		}
	}
	// A dependency is slow if it takes a quarter of a second, or if users spend most of their time waiting.
	slow := w.load.Wait > 0 && (o.latency >= 0.25 || w.load.Users && o.latency >= w.load.Think.Seconds())
	keepsUp := o.Failed == 0 && !slow
	switch alarm := v.Code != bottleneck.Idle && v.Code != bottleneck.Unknown; {
	case alarm && keepsUp && o.busiest < 0.7:
		return fmt.Sprintf("it keeps up, and is %.0f%% busy", 100*o.busiest)
	case v.Code == bottleneck.Waiting && w.load.Wait == 0:
		return "it has no dependency"
	case v.Code == bottleneck.Idle && overloaded(w, o):
		return fmt.Sprintf("it is overloaded: a request takes %.4f s", o.latency)
	}
	return ""
}

// overloaded leaves out replicas that are kept busy by so few users that none waits for another.
func overloaded(w world, o outcome) bool {
	return o.Overloaded && o.latency >= 2*(w.load.Cost+w.load.Wait).Seconds()
}

func TestAdviceComesTrue(t *testing.T) {
	wrong, overloads, unknown, codes := 0, 0, 0, map[string]int{}
	for _, seed := range testseed.Range(t, *worlds) {
		w := generate(seed)
		o := w.play()
		v := w.diagnose(o)
		if codes[v.Code]++; overloaded(w, o) {
			if overloads++; conditional(v) {
				unknown++
			}
		}
		if why := fault(w, o, v); why != "" {
			wrong++
			t.Errorf("seed %d: %s\n%s: %s\nbut %s", seed, w, v, bottleneck.Sentence(v), why)
		}
	}
	t.Logf("%d of %d are wrong; %d of %d overloaded services get no definite answer; %v",
		wrong, *worlds, unknown, overloads, codes)
	if 10*unknown > overloads {
		t.Errorf("%d of %d overloaded services get no definite answer", unknown, overloads)
	}
}

// The sandbox has five nodes with four cores, and users who wait three seconds.
func TestAdviceInTheSandbox(t *testing.T) {
	for _, c := range []struct {
		nodes, replicas int
		users           float64
		code, says      string
		futile          bool
	}{
		{5, 10, 3000, bottleneck.Idle, "uses 1.00 cores", false},
		{5, 5, 3000, bottleneck.Idle, "keeps up", false},
		{5, 16, 6000, bottleneck.NodesFull, "add at least 3 machines", false},
		{5, 8, 8000, bottleneck.NodesFull, "add at least 3 machines", false},
		{5, 10, 8000, bottleneck.NodesFull, "more replicas will not help", true},
		{8, 11, 10000, bottleneck.NodesFull, "add replicas, for example 16 in all", false},
	} {
		w := world{cores: slices.Repeat([]float64{4}, c.nodes), load: queueing.Default()}
		w.load.Users, w.load.Curve = true, queueing.Constant(c.users)
		w = w.scaled(c.replicas)
		o := w.play()
		v := w.diagnose(o)
		sentence, why := bottleneck.Sentence(v), fault(w, o, v)
		if v.Code != c.code || !strings.Contains(sentence, c.says) || v.Futile != c.futile || why != "" {
			t.Errorf("%+v: %s: %s; %s", c, v, sentence, why)
		}
	}
}
