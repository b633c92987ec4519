package settings

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/base/timetext"
)

const (
	defaultLogAge, defaultLogSize = 7 * 24 * time.Hour, 1 << 30
	minLogSize, maxLogSize        = 1 << 20, 1 << 50
)

// LogLimits limit the logs of removed tasks on each node. The zero value keeps none.
type LogLimits struct {
	Age  time.Duration
	Size int64
}

// LogLimitsOf returns the value of [KeepLogs] in the labels of a cluster.
func LogLimitsOf(labels map[string]string) LogLimits {
	limits, err := parseLogLimits(KeepLogs.Text(labels))
	if err != nil { // an older manager has stored it
		return LogLimits{defaultLogAge, defaultLogSize}
	}
	return limits
}

var logLimitPart = regexp.MustCompile(`^(?:(age|size) *= *)?(\d[\d.]* *[a-z]+(?:\d+[a-z]+)*)(?: *[,;] *| +|$)`)

// parseLogLimits reads an age, a size or both, in any order.
func parseLogLimits(value string) (LogLimits, error) {
	if isOff(value) || value == "0" {
		return LogLimits{}, nil
	}
	invalid := fmt.Errorf(`invalid value %q: use an age, a size of at least 1MiB, or both, such as "7d,1GiB"; or "off"`,
		value)
	found := LogLimits{}
	for rest := strings.ToLower(strings.TrimSpace(value)); rest != ""; {
		m := logLimitPart.FindStringSubmatch(rest)
		if m == nil {
			return LogLimits{}, invalid
		}
		age, _ := timetext.Duration(m[2])
		size, _ := units.RAMInBytes(m[2])
		isAge, isSize := age > 0 && m[1] != "size", size >= minLogSize && size <= maxLogSize && m[1] != "age"
		switch {
		case isAge && isSize:
			return LogLimits{}, fmt.Errorf("%s may be minutes or megabytes: write %[1]sin or %sB", m[2],
				strings.ToUpper(m[2]))
		case isAge && found.Age == 0:
			found.Age = age
		case isSize && found.Size == 0:
			found.Size = size
		default:
			return LogLimits{}, invalid
		}
		rest = rest[len(m[0]):]
	}
	return LogLimits{cmp.Or(found.Age, defaultLogAge), cmp.Or(found.Size, defaultLogSize)}, nil
}
