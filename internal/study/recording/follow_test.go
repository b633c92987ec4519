package recording

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestFollowMarksSilenceAndKeepsTheConnection(t *testing.T) {
	for keepAlive, want := range map[string][]string{
		"\n": {`0s "a" false`, `5s "" true`, `12s "a" false`, `12s "" true`},
		"":   {`0s "a" false`, `12s "" true`}, // an older leader is silent whenever nothing happens
	} {
		synctest.Test(t, func(t *testing.T) {
			first := simulate.New(simulate.Options{}).Frame()
			first.Managers = []simulate.Manager{{Hostname: "a", Leader: true}}
			open := func(context.Context, string, http.Header) (io.ReadCloser, error) {
				r, w := io.Pipe()
				go func() {
					defer w.Close()
					fmt.Fprint(w, keepAlive)
					_ = NewWriter(w, nil).Write(first)
					for _, pause := range []time.Duration{2 * time.Second, 10 * time.Second} {
						time.Sleep(pause)
						fmt.Fprint(w, keepAlive)
					}
				}()
				return r, nil
			}
			var got []string
			for f, err := range Follow(t.Context(), open) {
				got = append(got, fmt.Sprintf("%v %q %t", f.Time.Sub(first.Time), f.Leader(), err != nil))
				if err == errStreamEnded {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
