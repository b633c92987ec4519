package cluster

import (
	"slices"
	"strconv"
	"strings"
)

// cronField has the values of a field of a cron expression. names stand for the values from low on.
type cronField struct {
	low, high int
	names     []string
}

// cronFields are minute, hour, day, month and weekday.
var cronFields = []cronField{
	{0, 59, nil},
	{0, 23, nil},
	{1, 31, nil},
	{1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")},
	{0, 7, strings.Fields("sun mon tue wed thu fri sat")},
}

// WithoutLongSteps replaces each range of a cron expression whose step reaches beyond its end, such as */60 for
// minutes, by its first value. That is what it means in a crontab, but the parser of schedules refuses it, and so
// managers of the first feature level (versions 0.1 and 0.2) would never start the job. Any other expression is
// returned as it is.
func WithoutLongSteps(expression string) string {
	if !strings.Contains(expression, "/") {
		return expression
	}
	fields, changed := strings.Fields(expression), false
	if len(fields) != len(cronFields) {
		return expression
	}
	for i, field := range cronFields {
		items := strings.Split(fields[i], ",")
		for j, item := range items {
			span, text, _ := strings.Cut(item, "/")
			first, size := field.span(span)
			if step, err := strconv.Atoi(text); err == nil && size > 0 && step >= max(size, 2) {
				items[j], changed = strconv.Itoa(first), true
			}
		}
		fields[i] = strings.Join(items, ",")
	}
	if !changed {
		return expression
	}
	return strings.Join(fields, " ")
}

// span returns the first value and the number of values of what stands before a step. size is 0 if that is invalid.
func (f cronField) span(text string) (first, size int) {
	all := f.high - f.low + 1
	if text == "*" || text == "?" {
		return f.low, all
	}
	from, to, hasEnd := strings.Cut(text, "-")
	first, last := f.value(from), f.high
	if hasEnd {
		last = f.value(to)
	}
	if min(first, last) < f.low || max(first, last) > f.high {
		return 0, 0
	}
	return first, (last-first+all)%all + 1 // a range may wrap around, as 22-2 does
}

// value returns the value of a number or a name. It is below f.low for any other text.
func (f cronField) value(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return f.low + slices.Index(f.names, strings.ToLower(text))
}
