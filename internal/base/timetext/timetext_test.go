package timetext

import (
	"strings"
	"testing"
	"time"
)

var now = time.Date(2026, 3, 10, 12, 0, 0, 0, time.FixedZone("", 3600))

func TestTime(t *testing.T) {
	for want, texts := range map[string][]string{
		"2026-03-10T11:00:00Z": {"now", "0s", "12:00", "today 12:00:00", "11:00 UTC", "1773140400"},
		"2026-03-10T10:18:00Z": {"42m", "42 min", " 42 Minutes ago "},
		"2026-03-08T11:00:00Z": {"2d", "2D", "48h", "1d24h", "2 days ago", "1 day 24 hours"},
		"2026-03-08T23:00:00Z": {"1.5d", "yesterday", "2026-03-09", "2026-3-9", "2026/03/09", "9.3.2026", "20260309"},
		"2026-03-03T11:00:00Z": {"1w"},
		"2026-03-10T12:00:00Z": {"-1h"},
		"2026-01-02T13:00:00Z": {
			"2026-01-02T14", "2026-01-02 14:00", "2026-01-02t13:00:00z", "2026-01-02T15:00+02:00", "2026-01-02T13Z",
			"2026-01-02 13:00:00 UTC", "2026-01-02 08:00:00 -0500", "2026-01-02 13:00:00 +0000 UTC",
			"2026-01-02 14:00:00 +0100 CET",
		},
		"2026-01-02T00:00:00Z":   {"2026-01-02Z", "2026-01-02+00:00"},
		"2026-01-02T13:00:00.5Z": {"2026-01-02T13:00:00.500000000Z", "1767358800.5"},
		"1970-01-01T00:00:00Z":   {"0"},
	} {
		for _, text := range texts {
			if got, ok := Time(text, now); !ok || got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%q is %s, %t; want %s", text, got.UTC(), ok, want)
			}
		}
	}
	for _, text := range []string{"", "d", "2x", "2 months", "2026-13-01", "01/02/2026", "99999999w", "1773140400000"} {
		if got, ok := Time(text, now); ok {
			t.Errorf("%q is %s", text, got)
		}
	}
}

func TestRange(t *testing.T) {
	if from, to, err := Range("", "1h", now); err != nil || !from.IsZero() || now.Sub(to) != time.Hour {
		t.Errorf("%s to %s, %v", from, to, err)
	}
	for _, tt := range [][3]string{
		{"x", "", `invalid --since "x"`}, {"", "x", `invalid --until "x"`}, {"1d", "2d", "is not after"},
	} {
		if _, _, err := Range(tt[0], tt[1], now); err == nil || !strings.Contains(err.Error(), tt[2]) {
			t.Errorf("%q: %v", tt, err)
		}
	}
}

func FuzzTime(f *testing.F) {
	f.Add("1d12h ago")
	f.Add("2026-01-02 13:23:37.5 +0100")
	f.Fuzz(func(t *testing.T, text string) {
		if at, ok := Time(text, now); ok && at.UTC().Year() >= 0 && at.UTC().Year() <= 9999 {
			if again, _ := Time(at.UTC().Format(time.RFC3339Nano), now); !again.Equal(at) {
				t.Errorf("%q is %s, which is read as %s", text, at, again)
			}
		}
	})
}
