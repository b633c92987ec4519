package settings

import (
	"strings"
	"testing"
	"time"
)

func TestKeepLogs(t *testing.T) {
	const day = 24 * time.Hour
	for want, values := range map[LogLimits][]string{
		{}:                           {"off", "OFF", "false", "0"},
		{7 * day, 1 << 30}:           {"", KeepLogs.Default, "1w", "1g"},
		{30 * day, 5 << 30}:          {"30d,5GiB", "5gb 30d", " 30 Days, 5 GB ", "age=720h,size=5g", "29d24h;5120MB"},
		{7 * day, 500 << 20}:         {"500MB", "size=500m"},
		{30 * time.Minute, 1 << 30}:  {"30min", "age=30m"},
		{36 * time.Hour, 1536 << 20}: {"1.5d,1.5GiB"},
	} {
		for _, value := range values {
			got := LogLimitsOf(map[string]string{KeepLogs.Label: value})
			if err := KeepLogs.Validate(value); err != nil || got != want {
				t.Errorf("%q: %+v, %v; want %+v", value, got, err, want)
			}
		}
	}
	for want, values := range map[string][]string{
		"use an age, a size":    {"7", "-1d", "0d", "1d,2d", "10kB", "forever", "size=7d", "99999999999p"},
		"write 500min or 500MB": {"500m", "500M"},
	} {
		for _, value := range values {
			if err := KeepLogs.Validate(value); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v", value, err)
			}
		}
	}
}

func FuzzKeepLogs(f *testing.F) {
	f.Add("age=7d, 1.5 GiB")
	f.Fuzz(func(t *testing.T, value string) {
		if l, err := parseLogLimits(value); err == nil && l != (LogLimits{}) && (l.Age <= 0 || l.Size < minLogSize) {
			t.Errorf("%q: %+v", value, l)
		}
	})
}
