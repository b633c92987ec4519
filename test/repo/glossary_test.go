package repo

import (
	"regexp"
	"strings"
	"testing"
)

// TestGlossaryHasStatesAndVerdicts looks for the values of our own constants, each in the section of its kind, because
// a word such as "missing" has several meanings. The states of nodes, tasks and updates are Docker's.
func TestGlossaryHasStatesAndVerdicts(t *testing.T) {
	glossary := read(t, "docs/reference/glossary.md")
	for _, kind := range []struct{ section, file, types string }{
		{"Outcomes of releases", "cluster/release.go", "ReleaseState"},
		{"Outcomes of releases", "internal/api/releases.go", "cluster.ReleaseState"},
		{"States of volumes", "internal/volume/volumelist/list.go", "State|Doubt"},
		{"States of domains", "internal/api/domains.go", "DomainState"},
		{"Verdicts", "internal/load/bottleneck/bottleneck.go", ""},
		{"Decisions of the autoscaler", "internal/load/autoscale/decide.go", "Code"},
		{"Findings and results", "internal/health/problems/finding.go", "Level"},
		{"Findings and results", "cluster/auditlog.go", "AccessResult"},
	} {
		_, section, _ := strings.Cut(glossary, "\n### "+kind.section+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		constant := regexp.MustCompile(`(?m)^(?:\t|const )[A-Z]\w* +(?:` + kind.types + `) *= "(.+?)"`)
		found := constant.FindAllStringSubmatch(read(t, kind.file), -1)
		if len(found) == 0 {
			t.Errorf("%s has no constants for %q: name the file that has them now", kind.file, kind.section)
		}
		for _, m := range found {
			if !strings.Contains(section, "`"+m[1]+"`") {
				t.Errorf("docs/reference/glossary.md does not explain %q under %q", m[1], kind.section)
			}
		}
	}
}
