package jobschedule

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Managers of the base level give the expression to the parser as it is.
func TestOnlyWhatTheParserRefusesIsRewritten(t *testing.T) {
	for i, spans := range []string{
		"* ? 0 30 58 59 5-10 7-7 50-10", "* 23 22-2 0-23", "* 1 31 28-3", "* 12 jan-MAR nov-feb dec", "* 0 7 sat fri-mon 1-7",
	} {
		for span := range strings.FieldsSeq(spans) {
			for step := 1; step <= 61; step++ {
				fields := strings.Fields("* * * * *")
				fields[i] = fmt.Sprintf("%s/%d", span, step)
				expression := strings.Join(fields, "  ")
				var spec swarm.ServiceSpec
				spec.Labels = map[string]string{cluster.LabelSchedule: expression}
				if _, err := Parse(spec.Labels); err != nil {
					t.Fatal(err)
				}
				_, err := parser.Parse(expression)
				if rewritten := cluster.WithoutLongSteps(expression); (rewritten != expression) != (err != nil) {
					t.Errorf("%s becomes %s, and the parser returns %v", expression, rewritten, err)
				}
			}
		}
	}
}
