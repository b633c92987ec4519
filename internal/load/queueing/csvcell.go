package queueing

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/timetext"
)

// This file parses the times and request rates in the cells of a CSV file with a load curve.

// dateOrder rewrites a match of slashed.
type dateOrder string

const monthFirst, dayFirst dateOrder = "$3-$1-$2 ", "$3-$2-$1 "

// Numbers from unixSeconds on are Unix times. In seconds, these stay below unixFractions until the year 5000.
const unixSeconds, unixFractions = 1e9, 1e11

var (
	isClock     = regexp.MustCompile(`^(\d[-\d./]+,?[ T]+)?\d\d?:\d\d`)
	slashed     = regexp.MustCompile(`^(\d\d?)/(\d\d?)/(\d{4}),? `)
	halfOfDay   = regexp.MustCompile(`(?i)[ \x{202f}]*([AP])M$`)
	noValue     = regexp.MustCompile(`(?i)^(|null|nan|undefined)$`)
	levelUnit   = regexp.MustCompile(`(?i)\s*(k?)\s*((req|ops|c)?/s|rps)?$`) // as Grafana formats it: 1.20K req/s
	plainNumber = strings.NewReplacer(",", ".", "\u00a0", "", "\u202f", "")
	grouped     = regexp.MustCompile(`^[1-9]\d{0,2}([.,])\d{3}(\D|$)`)
)

// parseTime returns a cell in seconds. dated is false for a plain count of seconds, and for a time without a day.
func parseTime(cell string, order dateOrder) (seconds float64, dated bool, err error) {
	if x, err := strconv.ParseFloat(plainNumber.Replace(cell), 64); err == nil && x >= 0 && x < 1e20 {
		for x >= unixFractions { // milliseconds, microseconds or nanoseconds
			x /= 1000
		}
		return x, x >= unixSeconds, nil
	}
	text := halfOfDay.ReplaceAllString(slashed.ReplaceAllString(cell, string(order)), "")
	t, ok := timetext.Time(text, time.Unix(0, 0).UTC())
	if !ok || !isClock.MatchString(cell) {
		return 0, false, fmt.Errorf("%.40q is not a time: use seconds, a Unix time, or the form 2026-12-01 10:00:00", cell)
	}
	seconds = float64(t.UnixMilli()) / 1000
	if m := halfOfDay.FindStringSubmatch(cell); m != nil {
		hours := t.Hour()%12 - t.Hour()
		if strings.EqualFold(m[1], "P") {
			hours += 12
		}
		seconds += mul(float64(hours), time.Hour.Seconds())
	}
	return seconds, seconds >= unixSeconds, nil
}

func parseLevel(cell string) (float64, error) {
	unit := levelUnit.FindStringSubmatch(cell)
	number := strings.TrimSuffix(cell, unit[0])
	if unit[1] != "" {
		number += "e3"
	}
	x, err := strconv.ParseFloat(plainNumber.Replace(number), 64)
	if err != nil || !(x >= 0 && x < 1e15) {
		return 0, fmt.Errorf("%.40q is not a non-negative number: %s", cell, csvForm)
	}
	return x, nil
}

// checkMark rejects a number whose comma or period could be either a thousands separator or a decimal point.
func checkMark(cell string, separator rune) error {
	if m := grouped.FindStringSubmatch(cell); m != nil && (m[1] == "," || separator == ';') {
		return fmt.Errorf("%q is ambiguous: save the numbers without a thousands separator, "+
			"and with at most two decimals", cell)
	}
	return nil
}
