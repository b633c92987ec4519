// Package jobschedule parses the schedule of a cron job from its labels, and computes when its runs are due.
package jobschedule

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // managers without a time zone database must know the zones too

	cron "github.com/netresearch/go-cron"

	"github.com/miniswarm/miniswarm/cluster"
)

// Overlap says what happens when a run is due while the last one is still going.
type Overlap string

// The values of [cluster.LabelScheduleOverlap].
const (
	Skip    Overlap = "skip"    // the new run is left out
	Queue   Overlap = "queue"   // the new run starts when the last one has ended; at most one run waits
	Replace Overlap = "replace" // the last run is stopped
)

// Schedule says when a job runs.
type Schedule struct {
	// Expression is the cron expression, in lower case and with single spaces.
	Expression string
	Zone       *time.Location
	Overlap    Overlap

	times cron.Schedule
}

// As in crontab(5), a day matches if either of the two fields for days does.
var parser = cron.MustNewParser(
	cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom)

// Parse returns the schedule in the labels of a service, nil if there is none.
func Parse(labels map[string]string) (*Schedule, error) {
	text := labels[cluster.LabelSchedule]
	if text == "" {
		return nil, nil
	}
	s := &Schedule{Expression: strings.ToLower(strings.Join(strings.Fields(text), " "))}
	overlap := strings.TrimSpace(labels[cluster.LabelScheduleOverlap])
	switch s.Overlap = cmp.Or(Overlap(strings.ToLower(overlap)), Skip); s.Overlap {
	case Skip, Queue, Replace:
	default:
		return nil, fmt.Errorf("invalid schedule overlap %q: use skip, queue or replace", overlap)
	}
	var err error
	if s.Zone, err = loadZone(strings.TrimSpace(labels[cluster.LabelScheduleTimezone])); err != nil {
		return nil, err
	}
	if strings.Contains(s.Expression, "tz=") {
		return nil, fmt.Errorf("invalid schedule %q: give the time zone with --schedule-timezone or the label %s",
			text, cluster.LabelScheduleTimezone)
	}
	s.times, err = parser.Parse(cluster.WithoutLongSteps(s.Expression))
	if err == nil && s.Next(time.Unix(0, 0)).IsZero() {
		err = errors.New("no such date exists")
	}
	if err != nil {
		return nil, fmt.Errorf(`invalid schedule %q: %w; write minute, hour, day, month and weekday, as in "0 3 * * *"`,
			text, err)
	}
	return s, nil
}

func loadZone(name string) (*time.Location, error) {
	if strings.EqualFold(name, "UTC") {
		return time.UTC, nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" { // the local zone would change with the leader
		return nil, fmt.Errorf("unknown time zone %q: use a name such as Europe/Berlin, with its capital letters", name)
	}
	return zone, nil
}

// Next returns the first time after the given one at which a run is due, zero if there is none. When the clocks
// change, a job with fixed hours runs once: a time that is left out counts an hour later.
func (s *Schedule) Next(after time.Time) time.Time {
	const everyHour = 1<<24 - 1
	if spec, ok := s.times.(*cron.SpecSchedule); !ok || spec.Hour&everyHour == everyHour {
		return s.times.Next(after.In(s.Zone))
	}
	// The search runs on what the wall clock shows, which has each time of a day once. It begins earlier, because a
	// time that was left out may still be ahead.
	for wall := s.wallClock(after).Add(-time.Hour); ; {
		if wall = s.times.Next(wall); wall.IsZero() {
			return wall
		}
		at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, s.Zone)
		if at = at.Add(max(0, wall.Sub(s.wallClock(at)))); at.After(after) {
			return at
		}
	}
}

// wallClock returns what the clocks of the zone show at a time, as a time in UTC.
func (s *Schedule) wallClock(at time.Time) time.Time {
	_, offset := at.In(s.Zone).Zone()
	return at.UTC().Add(time.Duration(offset) * time.Second)
}

// String returns the expression with its time zone.
func (s *Schedule) String() string { return fmt.Sprintf("%s (%s)", s.Expression, s.Zone) }
