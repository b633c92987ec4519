package settings

import (
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file parses the readiness timeout: how long a new replica may take, during an update, to listen and respond like
// the old ones.

// parseReadyTimeout returns 0 for a word such as "off".
func parseReadyTimeout(value string) (time.Duration, error) {
	if isOff(value) {
		return 0, nil
	}
	d, err := time.ParseDuration(strings.ToLower(strings.Join(strings.Fields(value), "")))
	if err != nil || d != 0 && d < time.Second {
		return 0, fmt.Errorf("%.80q is not a valid readiness timeout: use at least 1s, "+
			"such as 90s or 10m, or off", value)
	}
	return d, nil
}

// ReadyTimeoutOf returns the value of [UpdateReadyTimeout] in the labels of a service, 0 if it is off.
func ReadyTimeoutOf(labels map[string]string) time.Duration {
	value := labels[UpdateReadyTimeout.Label]
	if value == "" {
		return cluster.DefaultReadyTimeout
	}
	d, err := parseReadyTimeout(value)
	if err != nil { // an older version has stored it unchecked
		return cluster.DefaultReadyTimeout
	}
	return d
}
