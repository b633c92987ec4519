package queueing

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file reads the request rate over time for a simulated load from a CSV file, such as a dashboard's export. The
// result is a [Curve], whose level is the number of requests per second.

const csvForm = "each line needs a time or a second, and the requests per second from then on, as in 60,250"

// ParseCSV reads lines of a time and the requests a second from then on. Time counts from the first line, which may
// follow a title and a header. The last line lasts as long as the one before it, and then the requests end. With a
// header that names both columns, their order and other columns do not matter. An empty cell changes nothing.
func ParseCSV(text string) (Curve, error) {
	rows, err := readRows(text)
	if err != nil {
		return nil, err
	}
	// 1/12/2026 has two readings. Within a day they give the same load, and across midnight only one is short enough.
	curve, err := curveOf(rows, monthFirst)
	if err != nil && slashed.MatchString(rows[0].time) {
		if other, otherErr := curveOf(rows, dayFirst); len(other) > len(curve) { // the reading that gets further
			curve, err = other, otherErr
		}
	}
	if err != nil {
		return nil, err
	}
	return curve, nil
}

// row is a line of data.
type row struct {
	line  int
	time  string
	level float64
}

var (
	isNumber       = regexp.MustCompile(`^[-+.]?\d[-+.,eE\d\s]*$`)
	namesTime      = regexp.MustCompile(`(?i)^(sec|time|t\b)`)
	namesRequests  = regexp.MustCompile(`(?i)^(req|rate|rps|count|value$)`)
	namesOtherUnit = regexp.MustCompile(`(?i)(^|[ _(\[])(ms|milli|millisecond|min|minute|hour|day)s?[)\]]?$`)
	firstSeparator = regexp.MustCompile(`(?m)^[^,;\t\n#]*(?:,\d+)?[ "]*([;\t])[ "]*[\d;\t]`)
)

// separatorOf returns what comes before a number as the first separator of a line, if that is a semicolon or a tab.
func separatorOf(text string) rune {
	if m := firstSeparator.FindStringSubmatch(text); m != nil {
		return rune(m[1][0])
	}
	return ','
}

// readRows returns the lines of data, from the first one that has requests.
func readRows(text string) (rows []row, err error) {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.Comment, r.FieldsPerRecord, r.LazyQuotes = separatorOf(text), '#', -1, true
	var head header
	for {
		fields, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, fmt.Errorf("%w; %s", err, csvForm)
		}
		for i := range fields {
			fields[i] = strings.Trim(fields[i], " \t\r\u00a0\"")
		}
		line, _ := r.FieldPos(0)
		switch {
		case len(filled(fields)) == 0:
		case len(rows) == 0 && head.isHeading(fields):
			err = head.read(fields)
		default:
			rows, err = head.appendRow(rows, line, fields, r.Comma)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
	if len(rows) == 0 {
		return nil, errors.New("it has no numbers: " + csvForm)
	}
	if _, dated, _ := parseTime(rows[0].time, monthFirst); !dated && isNumber.MatchString(rows[0].time) &&
		namesOtherUnit.MatchString(head.timeName) {
		return nil, fmt.Errorf("its first column is %q: %s", head.timeName, csvForm)
	}
	return rows, nil
}

func filled(fields []string) []string {
	return slices.DeleteFunc(slices.Clone(fields), func(f string) bool { return f == "" })
}

// header says where the two columns are. width is 0 unless it names both.
type header struct {
	time, requests, width int
	timeName              string
}

// isHeading reports whether a line before the data is a title or a header. A series may have a number as its name.
func (h *header) isHeading(fields []string) bool {
	isData := func(f string) bool { return isNumber.MatchString(f) || len(fields) > 1 && isClock.MatchString(f) }
	return !slices.ContainsFunc(fields, isData) || h.width == 0 && slices.ContainsFunc(fields, namesTime.MatchString)
}

func (h *header) read(fields []string) error {
	at, n := slices.IndexFunc(fields, namesTime.MatchString), slices.IndexFunc(fields, namesRequests.MatchString)
	if at < 0 || n < 0 {
		if names := filled(fields); len(names) == 2 {
			h.timeName = names[0]
		}
		return nil
	}
	*h = header{time: at, requests: n, width: len(fields), timeName: fields[at]}
	if i := slices.IndexFunc(fields, func(f string) bool { return strings.EqualFold(f, "requests") }); i >= 0 {
		h.requests = i
	} else if i := slices.IndexFunc(fields[n+1:], namesRequests.MatchString); i >= 0 {
		return fmt.Errorf("both %.40q and %.40q may be the requests: %s", fields[n], fields[n+1+i], oneSeries)
	}
	return nil
}

const oneSeries = `export one series, such as their sum, or call only its column "requests"`

func (h *header) appendRow(rows []row, line int, fields []string, separator rune) ([]row, error) {
	cells := filled(fields)
	switch {
	case h.width > 0 && len(fields) > max(h.time, h.requests) && len(cells) <= h.width:
		cells = []string{fields[h.time], fields[h.requests]}
	case len(cells) == 2:
		if len(rows) == 0 && h.width == 0 {
			h.time = slices.Index(fields, cells[0])
		}
	case len(cells) == 1 && len(fields) > h.time+1 && fields[h.time] != "":
		cells = append(cells, "")
	default:
		return nil, fmt.Errorf("%.40q does not have two columns: %s; from a dashboard, %s",
			strings.Join(cells, string(separator)), csvForm, oneSeries)
	}
	if !noValue.MatchString(cells[1]) {
		level, err := parseLevel(cells[1])
		return append(rows, row{line, cells[0], level}), cmp.Or(err, checkMark(cells[0], separator),
			checkMark(cells[1], separator))
	}
	if len(rows) == 0 {
		return nil, nil
	}
	return append(rows, row{line, cells[0], rows[len(rows)-1].level}), nil
}

// curveOf returns the curve of the rows. With an error, it returns the points before the faulty row.
func curveOf(rows []row, order dateOrder) (curve Curve, err error) {
	const day, longest = 24 * 60 * 60, int(MaxDuration / time.Second)
	var first, gap float64
	for i, r := range rows {
		at, dated, err := parseTime(r.time, order)
		if i == 0 {
			first = at
		}
		second := math.Round(at - first) // the times of samples have fractions
		if !dated && isClock.MatchString(r.time) && second <= float64(curve.End()-day/2) {
			second += day // midnight has passed
		}
		switch {
		case err != nil:
		case !dated && at != math.Trunc(at):
			err = fmt.Errorf("%s is not a whole second: %s", r.time, csvForm)
		case i > 0 && second <= float64(curve.End()):
			err = fmt.Errorf("%s follows %s: sort the lines, the oldest first, and give each second once, "+
				"with its date if there are several days", r.time, rows[i-1].time)
		case second > MaxDuration.Seconds():
			err = fmt.Errorf("a load lasts at most %.0f hours, and %s is not within those after %s",
				MaxDuration.Hours(), r.time, rows[0].time)
		}
		if err != nil {
			return curve, fmt.Errorf("line %d: %w", r.line, err)
		}
		gap = second - float64(curve.End())
		curve = append(curve, Point{Second: int(second), Level: r.level})
	}
	end := min(curve.End()+int(cmp.Or(gap, 1)), longest)
	if curve.End() == longest { // an export of the last 24 hours has a sample at both ends
		curve = curve[:len(curve)-1]
	}
	return append(curve, Point{Second: end}), nil
}
