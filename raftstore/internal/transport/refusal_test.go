package transport

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestOnlyLastingRefusalsAreWarnedOf(t *testing.T) {
	for _, c := range []struct {
		status            int
		body              string
		seconds, warnings int
	}{
		{http.StatusForbidden, `{"message":"why"}`, 5, 0},
		{http.StatusForbidden, `{"message":"why"}`, 60, 1},
		{http.StatusConflict, "why\n", 120, 2},
		{http.StatusServiceUnavailable, "why\n", 120, 0},
	} {
		err := responseError(&http.Response{StatusCode: c.status, Body: io.NopCloser(strings.NewReader(c.body))})
		if err.Error() != "the manager answered: why" {
			t.Errorf("%+v: the error is %q", c, err)
		}
		var r refusals
		warnings := 0
		for i := range c.seconds {
			if warn, _ := r.note(time.Unix(int64(i), 0), err); warn {
				warnings++
			}
		}
		if warnings != c.warnings {
			t.Errorf("%+v: %d warnings", c, warnings)
		}
	}
}

func TestRefusalsBeforeAndAfterAnOutageAreNotOne(t *testing.T) {
	var r refusals
	for _, at := range []time.Time{time.Unix(0, 0), time.Unix(3600, 0)} {
		if warn, lasting := r.note(at, &statusError{http.StatusForbidden, "why"}); warn || lasting != 0 {
			t.Errorf("at %s: warns %v after %s, want no warning after 0s", at, warn, lasting)
		}
	}
}
