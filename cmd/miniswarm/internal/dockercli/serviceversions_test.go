package dockercli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

var (
	newVersion  = cluster.VersionName{Name: "v57", Role: cluster.VersionNew}
	twoVersions = []*cluster.ServiceVersion{
		{VersionName: newVersion, Active: true, Running: 1, Tasks: []string{"aaaaaaaaaaaa1"}},
		{VersionName: cluster.VersionName{Name: "v20", Role: cluster.VersionOld}, Tasks: []string{"bbbbbbbbbbbb1"}},
		{VersionName: cluster.VersionName{Name: "v0", Role: cluster.VersionOld}, Active: true, Running: 9},
	}
)

func TestVersionColumn(t *testing.T) {
	const header, other = "ID             NAME        PORTS\n", "cccccccccccc   db.1        \n"
	const replicas = "aaaaaaaaaaaa   api.1       *:80->80/tcp\nbbbbbbbbbbbb    \\_ api.1   \n"
	services := map[string][]*cluster.ServiceVersion{"api": twoVersions}
	want := "ID             NAME        PORTS          VERSION\n" +
		"aaaaaaaaaaaa   api.1       *:80->80/tcp   v57 (new)\n" +
		"bbbbbbbbbbbb    \\_ api.1                  v20 (old)\n" +
		"cccccccccccc   db.1                       \n"
	if got := withVersionColumn(header+replicas+other, services); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := withVersionColumn(header+other, services); got != header+other {
		t.Errorf("the table of another service became\n%s", got)
	}
}

func TestVersionsOfAService(t *testing.T) {
	var out strings.Builder
	printServiceVersions(&out, "db", nil)
	printServiceVersions(&out, "api", twoVersions)
	if want := "api has 2 versions; running replicas: 1 of v57 (new), 9 of v0 (old)\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestRequestLineEndsWithTheVersion(t *testing.T) {
	for version, want := range map[cluster.VersionName]string{{}: " api.1.a vm1\n", newVersion: " vm1 v57 (new)\n"} {
		got := requestLine(requestlog.Entry{Replica: "api.1.a", Node: "vm1", Version: version})
		if !strings.HasSuffix(got, want) {
			t.Errorf("%q does not end with %q", got, want)
		}
	}
}

func TestStatsHaveARowForEachVersion(t *testing.T) {
	k := usage.Known
	use := usage.Replica{Requests: k(4), Errors: k(1), RequestMillis: k(120), LongestMillis: k(300), OpenRequests: k(2)}
	versions := []usage.VersionStats{{VersionName: newVersion, Running: 1, Replica: use}}
	var out strings.Builder
	err := printServiceStats(&out, &usage.Stats{Services: []usage.ServiceStats{
		{Name: "api", HasDomain: true, Versions: versions}, {Name: "db"}, {Name: "worker", Versions: versions},
	}})
	want := "\n\nSERVICE VERSION REPLICAS CPUS MEMORY REQ/S ERRORS TIME LONGEST OPEN\n" +
		"api v57 (new) 1 ? ? 4.0 25.0% 120ms 300ms 2\nworker v57 (new) 1 ? ? - - - - -\n"
	if got := regexp.MustCompile(" +").ReplaceAllString(out.String(), " "); err != nil || !strings.Contains(got, want) {
		t.Errorf("got\n%s(%v)", &out, err)
	}
}
