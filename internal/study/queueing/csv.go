package queueing

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const csvForm = "each line needs a second and the requests a second from then on, as in 60,250"

// ParseCSV reads lines of a second and the requests a second from then on. Time counts from the first line, which may
// follow a title and a header. The last line lasts as long as the one before it, and then the requests end. With a
// header that names both columns, their order and other columns do not matter.
func ParseCSV(text string) (curve Curve, err error) {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.Comment, r.FieldsPerRecord, r.LazyQuotes = separatorOf(text), '#', -1, true
	var first, last, gap float64
	var columns []int // of the seconds and the requests, if a header with that width names them
	width := 0
	for {
		fields, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, fmt.Errorf("%w; %s", err, csvForm)
		}
		filled := slices.DeleteFunc(slices.Clone(fields), func(f string) bool { return strings.TrimSpace(f) == "" })
		if len(filled) == 0 {
			continue
		}
		if len(curve) == 0 && !slices.ContainsFunc(filled, isNumber.MatchString) { // a title or a header
			at, n := slices.IndexFunc(fields, namesSeconds.MatchString), slices.IndexFunc(fields, namesRequests.MatchString)
			if at >= 0 && n >= 0 {
				columns, width = []int{at, n}, len(fields)
			} else if at < 0 && len(filled) == 2 && namesOtherUnit.MatchString(filled[0]) {
				return nil, fmt.Errorf("its first column is %q: %s", filled[0], csvForm)
			}
			continue
		}
		if columns != nil && len(fields) > slices.Max(columns) && len(filled) <= width {
			filled = []string{fields[columns[0]], fields[columns[1]]}
		}
		second, level, err := parseRow(filled, r.Comma)
		if len(curve) == 0 {
			first, last = second, second-1
		}
		switch {
		case err != nil:
		case second <= last:
			err = fmt.Errorf("second %.0f follows %.0f: sort the lines, and give each second once", second, last)
		case second-first >= MaxDuration.Seconds():
			err = fmt.Errorf("a load lasts at most %.0f hours, and the first column is in seconds", MaxDuration.Hours())
		}
		if err != nil {
			line, _ := r.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		curve, last, gap = append(curve, Point{Second: int(second - first), Level: level}), second, second-last
	}
	if len(curve) == 0 {
		return nil, errors.New("it has no numbers: " + csvForm)
	}
	return append(curve, Point{Second: min(curve.End()+int(gap), int(MaxDuration/time.Second))}), nil
}

var (
	isNumber       = regexp.MustCompile(`^[\s"]*[-+.]?\d[-+.,eE\d\s"]*$`)
	namesSeconds   = regexp.MustCompile(`(?i)^[\s"]*(sec|time|t\b)`)
	namesRequests  = regexp.MustCompile(`(?i)^[\s"]*(req|rate|rps|count)`)
	namesOtherUnit = regexp.MustCompile(`(?i)^[\s"]*(ms|millisecond|min|minute|hour|day)s?[\s"]*$`)
	firstSeparator = regexp.MustCompile(`(?m)^[ "]*(?:\d[\d.]*(?:,\d+)?)?[ "]*([;\t])[ "]*[\d;\t]`)
	plainNumber    = strings.NewReplacer(",", ".", "\u00a0", "", "\u202f", "")
	// grouped matches a number whose mark may separate thousands or decimals.
	grouped = regexp.MustCompile(`^[1-9]\d{0,2}([.,])\d{3}$`)
)

// separatorOf returns what follows the number at the beginning of a line, if that is a semicolon or a tab.
func separatorOf(text string) rune {
	if m := firstSeparator.FindStringSubmatch(text); m != nil {
		return rune(m[1][0])
	}
	return ','
}

func parseRow(fields []string, separator rune) (second, level float64, err error) {
	if len(fields) != 2 {
		return 0, 0, fmt.Errorf("%.40q does not have two columns: %s", strings.Join(fields, string(separator)), csvForm)
	}
	var numbers [2]float64
	for i, field := range fields {
		field = strings.Trim(field, " \t\u00a0\"")
		if m := grouped.FindStringSubmatch(field); m != nil && (m[1] == "," || separator == ';') {
			return 0, 0, fmt.Errorf("%q can be read in two ways: save the numbers without a separator of thousands, "+
				"and with at most two decimals", field)
		}
		x, err := strconv.ParseFloat(plainNumber.Replace(field), 64)
		if err != nil || !(x >= 0 && x < 1e15) {
			return 0, 0, fmt.Errorf("%.40q is not a number from 0 up: %s", field, csvForm)
		}
		numbers[i] = x
	}
	if second, level = numbers[0], numbers[1]; second != math.Trunc(second) {
		return 0, 0, fmt.Errorf("%g is not a whole second: %s", second, csvForm)
	}
	return second, level, nil
}
