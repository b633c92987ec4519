package agent

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

func TestHungPathDoesNotStopReportsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		checks, recovered := sourceChecks{}, make(chan struct{})
		expect := func(nfs, local bindsource.State) {
			got := checks.report(t.Context(), []string{"/nfs", "/local"}, func(path string) bool {
				if path == "/nfs" {
					calls.Add(1)
					<-recovered
				}
				return local == bindsource.Present
			})
			if want := bindsource.Report(map[string]bindsource.State{"/nfs": nfs, "/local": local}); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect(bindsource.Unknown, bindsource.Missing)
		expect(bindsource.Unknown, bindsource.Present)
		if n := calls.Load(); n != 1 {
			t.Errorf("%d checks hang, want 1", n)
		}
		close(recovered)
		synctest.Wait()
		expect(bindsource.Present, bindsource.Present)
	})
}
