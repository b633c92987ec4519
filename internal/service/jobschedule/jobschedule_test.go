package jobschedule

import (
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func parse(expression, zone, overlap string) (*Schedule, error) {
	return Parse(map[string]string{
		cluster.LabelSchedule: expression, cluster.LabelScheduleTimezone: zone, cluster.LabelScheduleOverlap: overlap,
	})
}

func TestNext(t *testing.T) {
	for _, c := range []struct{ name, expression, zone, times string }{ // times are in UTC, in 2026
		{"daily", " 0  3 * * *\r\n", "", "01-01T03:00 01-02T03:00"},
		{"zone", "@Daily", "Asia/Kolkata", "01-01T00:00 01-01T18:30 01-02T18:30"},
		{"hourly in a zone", "0 * * * *", "Asia/Kolkata", "01-01T00:00 01-01T00:30"},
		{"Sunday is 7 too", "0 0 * * 7", "utc", "01-01T00:00 01-04T00:00"},
		{"day or weekday", "0 0 3 Jan MON", "", "01-01T00:00 01-03T00:00 01-05T00:00"},
		{"a step of the whole hour", "*/60 * * * *", "", "01-01T00:00 01-01T01:00 01-01T02:00"},
		{"a step of the whole day", "0 */24 * * *", "", "01-01T00:00 01-02T00:00"},
		{"a step of the whole year", "0 0 1 */12 *", "", "01-01T00:00 01-01T00:00"},
		{"steps beyond their ranges", "5-10/90,30/30,*/40 3 * * *", "", "01-01T03:00 01-01T03:05 01-01T03:30 01-01T03:40"},
		{"a step beyond names", "0 0 * * tue-wed/2", "", "01-01T00:00 01-06T00:00 01-13T00:00"},
		{"interval", "@every 90m", "", "01-01T00:00 01-01T01:30"},
		{"hour left out", "30 2 * * *", "Europe/Berlin", "03-29T01:10 03-29T01:30 03-30T00:30"},
		{"hour left out, west", "30 2 * * *", "America/New_York", "03-07T07:30 03-08T07:30 03-09T06:30"},
		{"hour repeated", "30 2 * * *", "Europe/Berlin", "10-24T00:30 10-25T01:30 10-26T01:30"},
		{"hour repeated, west", "30 1 * * *", "America/New_York", "10-31T05:30 11-01T05:30 11-02T06:30"},
		{"hour repeated, hourly", "30 * * * *", "Europe/Berlin", "10-24T23:30 10-25T00:30 10-25T01:30 10-25T02:30"},
	} {
		s, err := parse(c.expression, c.zone, "Queue")
		if err != nil {
			t.Fatal(err)
		}
		times := strings.Fields(c.times)
		at, _ := time.Parse("2006-01-02T15:04", "2026-"+times[0])
		for _, want := range times[1:] {
			if at = s.Next(at).UTC(); at.Format("01-02T15:04") != want {
				t.Errorf("%s: got %s, want %s", c.name, at, want)
			}
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, c := range []struct{ expression, zone, overlap, want string }{
		{"0 0 3 * * *", "", "", "5 fields"},
		{"0 25 * * *", "", "", "25"},
		{"*/0 * * * *", "", "", "positive"},
		{"0 5-25/30 * * *", "", "", "25"},
		{"0 0 30 2 *", "", "", "no such date"},
		{"@every 0s", "", "", "invalid schedule"},
		{"@triggered", "", "", "invalid schedule"},
		{"CRON_TZ=UTC 0 3 * * *", "", "", "--schedule-timezone"},
		{"@daily", "Local", "", "unknown time zone"},
		{"@daily", "", "allow", "use skip, queue or replace"},
	} {
		if _, err := parse(c.expression, c.zone, c.overlap); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got %v", c, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("*/5 1-3 29 feb mon", uint32(1_800_000_000))
	f.Add("@every 1h", uint32(0))
	f.Fuzz(func(t *testing.T, expression string, seconds uint32) {
		if s, _ := parse(expression, "Europe/Berlin", ""); s != nil {
			now := time.Unix(int64(seconds), 0)
			if next := s.Next(now); !next.IsZero() && !next.After(now) {
				t.Errorf("the next run after %s is at %s", now, next)
			}
		}
	})
}
