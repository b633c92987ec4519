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
}

func TestCSVInItsUsualForms(t *testing.T) {
	want := Curve{{0, 10, false}, {60, 2.5, false}, {120, 0, false}, {180, 0, false}}
	for _, text := range usualFiles {
		if got, err := ParseCSV(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestCSVErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"":                           "no numbers",
		"second,requests\n":          "no numbers",
		"0,1\n1\n":                   "line 2: \"1\" does not have two columns",
		"Minute,requests\n0,1\n":     `its first column is "Minute"`,
		"0,1,5\n":                    "two columns",
		"0,1\n1,many\n":              `line 2: "many" is not a number`,
		"0,-1\n":                     "not a number from 0 up",
		"0,NaN\n":                    "not a number",
		"12:00:00,5\n":               `"12:00:00" is not a number`,
		"0.5,1\n":                    "not a whole second",
		"5,1\n4,1\n":                 "second 4 follows 5",
		"0,1\n86400,1\n":             "at most 24 hours",
		"0,\"1,200\"\n":              "two ways",
		"0;1.200\n":                  "two ways",
		"0,1\ntotal,1\n":             `line 2: "total"`,
		"second,requests\n0,1,200\n": "two columns",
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
