package apierror

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryReasonIsGiven(t *testing.T) {
	given := make(map[string]bool)
	use := regexp.MustCompile(`(\w+)\.Mark\(|reason :?= apierror\.(\w+)`)
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range use.FindAllStringSubmatch(string(text), -1) {
			given[m[1]+m[2]] = true
		}
		return err
	})
	table, readErr := os.ReadFile("reasons.go")
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(\w+) += reason`).FindAllStringSubmatch(string(table), -1)
	if len(rows) != len(reasons) {
		t.Fatalf("found %d of %d reasons", len(rows), len(reasons))
	}
	for _, row := range rows {
		if !given[row[1]] {
			t.Errorf("no code gives the reason %s", row[1])
		}
	}
}

func TestOlderDaemonsAreRecognizedByText(t *testing.T) {
	codes := make(map[string]bool)
	for _, r := range reasons {
		if codes[r.code] {
			t.Errorf("two reasons have the code %s", r.code)
		}
		codes[r.code] = true
		if r.pattern != nil {
			continue
		}
		if !r.Caused(errors.New(r.frozen)) {
			t.Errorf("%q is not recognized", r.frozen)
		}
		if got := AdviceFor(r.frozen); r.advice != "" && !slices.Equal(got, []string{r.advice}) {
			t.Errorf("%q: want one next step, got %q", r.frozen, got)
		}
	}
}

func TestReasonsSurviveRewording(t *testing.T) {
	for i, r := range reasons {
		text := fmt.Sprintf("other words (%d)", i)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			Write(w, fmt.Errorf("first: %w", Conflict("second: %v", r.Mark(errors.New(text), "80", "web"))))
		}))
		resp, err := (&http.Client{Transport: Transport{server.Client().Transport}}).Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		server.Close()
		got, advice := Read(resp.StatusCode, body, ""), r.adviceWith([]string{"80", "web"})
		if want := (Error{409, "first: second: " + text, r.code, r.field, advice, nil}); err != nil || *got != want {
			t.Errorf("got %+v, %v, want %+v", *got, err, want)
		}
		line := "Error response from daemon: " + got.Message // all that Docker's commands keep
		for _, other := range reasons {
			if other.Caused(errors.New(line)) != (other == r) {
				t.Errorf("%s is confused with %s", r.code, other.code)
			}
		}
		if steps := strings.Join(AdviceFor(line), "|"); steps != advice || strings.Contains(steps, "${") {
			t.Errorf("%s: got the advice %q, want %q", r.code, steps, advice)
		}
	}
}
