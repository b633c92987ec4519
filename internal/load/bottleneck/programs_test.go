package bottleneck

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// readPrograms returns the recorded samples by program.
func readPrograms(t *testing.T) map[string][]usage.Replica {
	f, err := os.Open("testdata/programs.csv")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r := csv.NewReader(f)
	r.Comment = '#'
	rows, err := r.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	programs := map[string][]usage.Replica{}
	for _, row := range rows[1:] {
		var sample usage.Replica
		for i := 1; i < len(row); i++ {
			if row[i] == "" {
				continue
			}
			if err := json.Unmarshal(fmt.Appendf(nil, "{%q: %s}", rows[0][i], row[i]), &sample); err != nil {
				t.Fatal(err)
			}
		}
		programs[row[0]] = append(programs[row[0]], sample)
	}
	return programs
}

func TestBottlenecksOfRealPrograms(t *testing.T) {
	programs := readPrograms(t)
	for name, c := range map[string]struct {
		code, says string
		futile     bool
	}{
		// PostgreSQL 15 with twelve clients. A thirteenth holds the lock.
		"postgres-locked":      {Unknown, "12 of 13 open connections have an unanswered message", false},
		"postgres-locked-pool": {Unknown, "check for locks", false},
		"postgres-pool":        {Idle, "keeps up", true},
		"postgres-working":     {Idle, "keeps up", true},
		// Twelve requests to a domain have waited for 20 s, and have just ended. The count is a mean.
		"site-after-lock": {Waiting, "11 requests await", false},
		// nginx 1.22 sends large files to eight slow clients, or has filled its memory limit with small ones.
		"nginx-downloads": {Unknown, "8 of 8 open connections", false},
		"nginx-cache":     {Idle, "keeps up", true},
		// Six workers wait for jobs in Redis 7. Another one has 2,000 before it, and needs half a second for each.
		"redis-workers":  {Unknown, "wait for messages", false},
		"worker-backlog": {Unknown, "the queue length", false},
		// An HTTP server in Java 17.
		"java-at-rest": {Idle, "almost no traffic", false},
	} {
		in, node := Input{Now: start, Period: time.Second, Replicas: []Replica{{NodeID: "n"}}}, Node{}
		for _, sample := range programs[name] {
			in.Now = in.Now.Add(time.Second)
			r := &in.Replicas[0]
			r.Samples = append(r.Samples, usage.Point[usage.Replica]{Time: in.Now, Use: sample})
			use := usage.Node{CPUs: usage.Known(2), Busy: sample.CPU}
			node.Samples = append(node.Samples, usage.Point[usage.Node]{Time: in.Now, Use: use})
		}
		in.Nodes = map[string]Node{"n": node}
		if v := Of(in); v.Code != c.code || !strings.Contains(Sentence(v), c.says) || v.Futile != c.futile {
			t.Errorf("%s: %s (futile: %v): %s\nwant %s (%v): ...%s...", name, v.Code, v.Futile, Sentence(v),
				c.code, c.futile, c.says)
		}
	}
}
