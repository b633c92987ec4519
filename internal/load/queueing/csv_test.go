package queueing

import (
	"slices"
	"strings"
	"testing"
	"time"
)

var usualFiles = []string{
	"0,10\n60,2.5\n120,0\n",
	"second,requests\n0,10\n60,2.5\n120,0",
	"Requests to the shop\nExported: 2030-01-01\n\nsecond,requests\n0,10\n\n60,2.5\n,\n120,0\n",
	"# a comment\n\"second\",\"requests\"\n\"0\",\"10\"\n\"60\",\"2,5\"\n\"120\",\"0\"\n",
	"sep=;\nSekunde;Anfragen, in allem\n0;10;\n60;2,5;\n120;0;\n",
	"0\t10\n60.0\t2.50\n120\t0\n",
	" 0, 1e1\n 60, 2.5\n 120, 0\n",
	"Requests,note,Time (s)\n10,,0\n2.5,rush,60\n0,,120\n",
	",0,10\n,60,2.5\n,120,0\n",
	"1893456000,10\n1893456060,2.5\n1893456120,0\n",
	"\"Time\",\"sum(rate(http_requests_total[1m]))\"\r\n2026-12-01 10:00:00,10\r\n2026-12-01 10:01:00,2.5\r\n" +
		"2026-12-01 10:02:00,0\r\n",
	"sep=,\n\"Time\",\"200\"\n2026-12-01 10:00:00,0.01K req/s\n2026-12-01 10:01:00,2.50 req/s\n2026-12-01 10:02:00,0 rps",
	"Series;Time;Value\nweb;2026-12-01T10:00:00+01:00;10\nweb;2026-12-01T09:01:00Z;2.5\nweb;2026-12-01T09:02:00.000Z;0",
	"Time,web\n1796119140000,\n1796119200000,10\n1796119260000,2.5\n1796119320000,0\n",
	"time (ms),value,requests\n1796119200000,1,10\n1796119260000,1,2.5\n1796119320000,1,0\n",
	"1796119200000000000\t10\n1796119260000000000\t2.5\n1796119320000000000\t0\n",
	"1796119200.499,10\n1796119260.501,2.5\n1796119320.499,0\n",
	"Zeit;Anfragen\n01.12.2026 23:59;10\n02.12.2026 00:00;2,5\n02.12.2026 00:01;0\n",
	"12/1/2026 11:59:00 PM,10\n12/2/2026 12:00:00 AM,2.5\n12/2/2026 12:01:00 AM,0\n",
	"01/12/2026 23:59,10\n02/12/2026 00:00,2.5\n02/12/2026 00:01,0\n",
	"23:59,10\n00:00,2.5\n00:01,0\n",
	"time of day,requests\n12:59 pm,10\n1:00 pm,2.5\n1:01 pm,0\n",
}

func TestCSVInItsUsualForms(t *testing.T) {
	want := Curve{{0, 10, false}, {60, 2.5, false}, {120, 0, false}, {180, 0, false}}
	for _, text := range usualFiles {
		if got, err := ParseCSV(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestASampleAfter24HoursIsTheEnd(t *testing.T) {
	want := Curve{{0, 10, false}, {43200, 4, false}, {86400, 0, false}}
	for _, text := range []string{"0,10\n43200,4\n86400,7\n", "10:00,10\n22:00,4\n10:00,7\n"} {
		if got, err := ParseCSV(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestAnEmptyCellChangesNothing(t *testing.T) {
	want := Curve{{0, 10, false}, {15, 10, false}, {30, 4, false}, {45, 4, false}, {60, 0, false}}
	for _, text := range []string{
		"Time,web\n9:59:45,\n10:00:00,10\n10:00:15,\n10:00:30,4\n10:00:45,\"\"\n",
		"time;requests;note\n0;10\n15;null;x\n30;4\n45;NaN\n",
	} {
		if got, err := ParseCSV(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestCSVErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"":                             "no numbers",
		"second,requests\n":            "no numbers",
		"0,1\n1\n":                     "line 2: \"1\" does not have two columns",
		"Minute,requests\n0,1\n":       `its first column is "Minute"`,
		"0,1,5\n":                      "two columns",
		"0,1\n1,many\n":                `line 2: "many" is not a non-negative number`,
		"0,-1\n":                       "not a non-negative number",
		"0,NaN\n":                      "no numbers",
		"0,Inf\n":                      "not a non-negative number",
		"0,5 req/m\n":                  "not a non-negative number",
		"time_ms,rate\n0,1\n60000,1\n": `its first column is "time_ms"`,
		"Time,a,b\n10:00,1,2\n":        "export one series",
		"Time,rate a,rate b\n":         `both "rate a" and "rate b"`,
		"10:01,1\n10:00,1\n":           "the oldest first",
		"0,1\n5m,1\n":                  `"5m" is not a time`,
		"1.200;1\n":                    "ambiguous",
		"2026-13-01 10:00,5\n":         "is not a time",
		"0.5,1\n":                      "not a whole second",
		"5,1\n4,1\n":                   "4 follows 5",
		"0,1\n86401,1\n":               "at most 24 hours",
		"0,\"1,200\"\n":                "ambiguous",
		"0;1.200\n":                    "ambiguous",
		"0,1\ntotal,1\n":               `line 2: "total"`,
		"second,requests\n0,1,200\n":   "two columns",

		"13/12/2026 10:01,1\n13/12/2026 10:00,1\n": "line 2: 13/12/2026 10:00 follows",
	} {
		if _, err := ParseCSV(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func FuzzParseCSV(f *testing.F) {
	for _, text := range usualFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseCSV(text)
		if err != nil {
			return
		}
		for i, p := range c {
			if !(p.Level >= 0) || i > 0 && p.Second <= c[i-1].Second || c.At(p.Second) != p.Level {
				t.Fatalf("point %d of %v", i, c)
			}
		}
		if c[0].Second != 0 || c.At(c.End()) != 0 || float64(c.End()) > MaxDuration.Seconds() {
			t.Fatal(c)
		}
	})
}

func TestARampMovesEvenly(t *testing.T) {
	c := Ramp(100, 50, 10*time.Second)
	for second, want := range map[int]float64{-1: 0, 0: 100, 4: 80, 10: 50, 99: 50} {
		next, changes := c.NextChange(second)
		if c.At(second) != want || changes != (second < 10) || changes && next != second+1 {
			t.Errorf("second %d has %g, and the next change is %d, %t", second, c.At(second), next, changes)
		}
	}
}
