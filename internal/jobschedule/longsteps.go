package jobschedule

import (
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// firstValues has the lowest minute, hour, day, month and weekday.
var firstValues = []string{"0", "0", "1", "1", "0"}

// withoutLongSteps replaces each range whose step reaches beyond its end, such as */60 for minutes, by its first
// value. That is what it means in a crontab, but the parser refuses it.
func withoutLongSteps(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != len(firstValues) {
		return expression
	}
	for i := range fields {
		parses := func(item string) bool {
			alone := slices.Repeat([]string{"*"}, len(fields))
			alone[i] = item
			_, err := parser.Parse(strings.Join(alone, " "))
			return err == nil
		}
		items := strings.Split(fields[i], ",")
		for j, item := range items {
			span, text, _ := strings.Cut(item, "/")
			if step, err := strconv.Atoi(text); err != nil || step < 1 || parses(item) || !parses(span) {
				continue
			}
			if items[j], _, _ = strings.Cut(span, "-"); items[j] == "*" || items[j] == "?" {
				items[j] = firstValues[i]
			}
		}
		fields[i] = strings.Join(items, ",")
	}
	return strings.Join(fields, " ")
}

// Feature returns what the schedule needs of the managers. Those of the base level cannot read long steps, and would
// never start the job.
func (s *Schedule) Feature() cluster.Feature {
	if withoutLongSteps(s.Expression) == s.Expression {
		return cluster.Feature{}
	}
	return cluster.Feature{Level: 2, Name: "a schedule with a step beyond its range"}
}
