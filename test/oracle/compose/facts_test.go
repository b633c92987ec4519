package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// facts collects the observations of one system. A fact has several values if the replicas of a service disagree.
type facts struct {
	mu     sync.Mutex
	values map[string][]string
}

func (f *facts) add(topic, subject string, value any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.values == nil {
		f.values = map[string][]string{}
	}
	name := topic + ": " + subject
	f.values[name] = append(f.values[name], fmt.Sprint(value))
}

func (f *facts) value(name string) string {
	return cmp.Or(strings.Join(sortedSet(f.values[name]), ", "), "none")
}

// result has the values of a fact on both systems.
type result struct{ fact, compose, miniswarm string }

func (r result) differs() bool { return r.compose != r.miniswarm }

func compare(stage string, compose, miniswarm *facts) []result {
	names := slices.AppendSeq(slices.Collect(maps.Keys(compose.values)), maps.Keys(miniswarm.values))
	var results []result
	for _, name := range sortedSet(names) {
		results = append(results, result{stage + ": " + name, compose.value(name), miniswarm.value(name)})
	}
	return results
}

func sortedSet(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }
