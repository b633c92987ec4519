// Package release names the versions of miniswarm: that of this binary, and those that nodes report.
package release

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// Number is the version of this source. The Makefile reads it, too.
const Number = "0.11"

// pseudoVersion matches the time and the commit with which Go names a module that has no tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{8})`)

// OfBuild returns the version of a binary, such as "0.5+1a2b3c4d". It has the commit if Go has recorded one.
func OfBuild(info *debug.BuildInfo) string {
	module, dirty := strings.CutSuffix(info.Main.Version, "+dirty")
	version, commit := Number, ""
	if m := pseudoVersion.FindStringSubmatch(module); m != nil {
		commit = "+" + m[1]
	} else if tag, ok := strings.CutPrefix(module, "v"); ok {
		version = tag
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			commit = fmt.Sprintf("+%.8s", s.Value)
		}
	}
	if dirty {
		commit += ".dirty"
	}
	return version + commit
}

// unnumbered has the releases that report only their commit.
var unnumbered = map[string]string{"16071de": "0.1", "ab99e91": "0.2", "7eaade2": "0.3", "ad0ced6": "0.4"}

// name returns what users call the version that a node of this level reports.
func name(reported string, level cluster.FeatureLevel) string {
	for commit, number := range unnumbered {
		if strings.Contains(reported, commit) && !strings.HasSuffix(reported, "dirty") {
			return number
		}
	}
	switch {
	case reported == "":
		return level.Version()
	case strings.Contains(reported, ".") && !pseudoVersion.MatchString(reported):
		return reported
	}
	return level.Version() + " (" + reported + ")"
}

// Compare orders the versions that [Mixed] names by the numbers with which they begin, so that 0.10 follows 0.9. A name
// without numbers comes last, because it stands for a feature level that is newer than this binary.
func Compare(a, b string) int {
	return cmp.Or(slices.Compare(numbers(a), numbers(b)), strings.Compare(a, b))
}

var leadingNumbers = regexp.MustCompile(`^\d+(\.\d+)*`)

func numbers(version string) (list []int) {
	for text := range strings.SplitSeq(leadingNumbers.FindString(version), ".") {
		n, err := strconv.Atoi(text)
		if err != nil {
			n = math.MaxInt
		}
		list = append(list, n)
	}
	return list
}

// Mixed returns the names of the nodes by version, or nil unless their versions are known to differ. reported has the
// versions by node id. A node without one, such as a node that is down, is compared by its feature level.
func Mixed(snap *cluster.Snapshot, reported map[string]string) map[string][]string {
	nodes, levels, builds := map[string][]string{}, map[cluster.FeatureLevel]bool{}, map[string]bool{}
	for n := range snap.Nodes() {
		if n.Description.Hostname == "" { // it has never connected, so its level is unknown
			continue
		}
		version := name(reported[n.ID], n.FeatureLevel())
		nodes[version], levels[n.FeatureLevel()] = append(nodes[version], n.Description.Hostname), true
		if reported[n.ID] != "" {
			builds[version] = true
		}
	}
	if len(levels) < 2 && len(builds) < 2 {
		return nil
	}
	for _, names := range nodes {
		slices.Sort(names)
	}
	return nodes
}
