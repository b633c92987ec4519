// Package timetext reads times and durations as people write them, for flags such as --since.
package timetext

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

var (
	amount   = regexp.MustCompile(`^(\d*\.?\d+) *([a-zµ]+) *`)
	unixTime = regexp.MustCompile(`^(\d{1,11})(?:\.(\d+))?$`)
	units    = map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "ms": time.Millisecond,
		"s": time.Second, "sec": time.Second, "second": time.Second,
		"m": time.Minute, "min": time.Minute, "minute": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
		"d": day, "day": day, "w": 7 * day, "week": 7 * day,
	}
)

// Duration reads what [time.ParseDuration] reads, and also days, weeks and words: "1d12h", "2 days".
func Duration(text string) (d time.Duration, ok bool) {
	text = strings.ToLower(strings.TrimSpace(text))
	if d, err := time.ParseDuration(text); err == nil {
		return d, true
	}
	var sum float64
	for {
		m := amount.FindStringSubmatch(text)
		if m == nil {
			return 0, false
		}
		n, _ := strconv.ParseFloat(m[1], 64) // too many digits are infinite
		unit := cmp.Or(units[m[2]], units[strings.TrimSuffix(m[2], "s")])
		if sum += n * float64(unit); unit == 0 || sum >= math.MaxInt64 {
			return 0, false
		}
		if text = text[len(m[0]):]; text == "" {
			return time.Duration(sum), true
		}
	}
}

// Time reads a date, a time of today, Unix seconds, or how long before now it was. A time without a zone uses now's
// time zone, and a date alone means the start of that day.
func Time(text string, now time.Time) (t time.Time, ok bool) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if d, ok := Duration(strings.TrimSuffix(text, " AGO")); ok && text != "0" {
		return now.Add(-d), true
	}
	if text == "NOW" {
		return now, true
	}
	today := now.Format(time.DateOnly)
	if strings.Index(text, ":") == 1 || strings.Index(text, ":") == 2 {
		text = today + " " + text
	}
	text = strings.NewReplacer("TODAY", today, "YESTERDAY", now.AddDate(0, 0, -1).Format(time.DateOnly),
		" +0000 UTC", "Z", "UTC", "Z", "GMT", "Z").Replace(text)
	for _, date := range []string{"2006-1-2", "2006/1/2", "2.1.2006", "20060102"} {
		for _, clock := range []string{"", "T15", "T15:04", "T15:04:05", " 15:04", " 15:04:05"} {
			for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z0700 MST"} {
				if t, err := time.ParseInLocation(date+clock+zone, text, now.Location()); err == nil {
					return t, true
				}
			}
		}
	}
	if m := unixTime.FindStringSubmatch(text); m != nil {
		seconds, _ := strconv.ParseInt(m[1], 10, 64)
		nanos, _ := strconv.ParseInt((m[2] + "000000000")[:9], 10, 64)
		return time.Unix(seconds, nanos), true
	}
	return time.Time{}, false
}

// Range reads the values of the flags --since and --until. An empty value results in the zero time.
func Range(since, until string, now time.Time) (from, to time.Time, err error) {
	read := func(flag, text string) (time.Time, error) {
		t, ok := Time(text, now)
		if !ok && text != "" {
			return t, fmt.Errorf("invalid %s %q: use a time such as 2026-01-02, \"2026-01-02 13:23\" or "+
				"2026-01-02T13:23:37Z, or how long ago it was, such as 42m or 2d", flag, text)
		}
		return t, nil
	}
	from, fromErr := read("--since", since)
	to, toErr := read("--until", until)
	if err = errors.Join(fromErr, toErr); err == nil && !to.IsZero() && !to.After(from) {
		err = fmt.Errorf("--until %s is not after --since %s, so no line can match; "+
			"a date stands for the beginning of its day", until, since)
	}
	return from, to, err
}
