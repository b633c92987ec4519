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
	"reflect"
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

func TestValuesOfOlderDaemons(t *testing.T) {
	for _, c := range []struct {
		reason     *Reason
		n          int
		text, want string
	}{
		{NetworkUsedByService, 1, "desc = network n1 is in use by service s1", "n1"},
		{NetworkUsedByService, 2, "desc = network n1 is in use by service s1", "s1"},
		{NetworkUsedByService, 2, "desc = network n1 is in use by task t1", ""},
		{UnknownNetwork, 1, "network front not found", "front"},
		{ManagersTimeout, 1, "the managers did not answer in time (read: timed out); if you", "read: timed out"},
		{ManagersTimeout, 1, "the managers did not answer in time; if you", ""},
	} {
		if got := c.reason.Value(errors.New(c.text), c.n); got != c.want {
			t.Errorf("%q: value %d is %q, want %q", c.text, c.n, got, c.want)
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
		want := Error{409, "first: second: " + text, r.code, r.field, advice, []string{"80", "web"}, nil}
		if err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("got %+v, %v, want %+v", *got, err, want)
		}
		line := "Error response from daemon: " + got.Message // all that Docker's commands keep
		if value := r.Value(errors.New(line), 2); value != "web" {
			t.Errorf("%s: got the value %q, want web", r.code, value)
		}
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
