package fullbackup

import (
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// mockExport is a node's side of a synchronized export.
type mockExport struct {
	delay        time.Duration // before each stage
	busyAttempts int           // in which it cannot pause
	lostAt       volumecopy.Stage

	reads []int // the seconds at which it has passed StagePaused
}

func (m *mockExport) run(link *volumecopy.Link) {
	defer link.Close()
	began := time.Now()
	for attempt, retry := 1, true; retry; attempt++ {
		busy := attempt <= m.busyAttempts
		for stage := volumecopy.StageCopied; stage <= volumecopy.StageCaptured; stage++ {
			if busy && stage == volumecopy.StagePaused {
				continue
			}
			time.Sleep(m.delay)
			if stage == m.lostAt {
				return
			}
			retry, _ = link.WaitAt(volumecopy.Barrier{Stage: stage, TooBusy: busy && stage == volumecopy.StageCaptured})
			if stage == volumecopy.StagePaused {
				m.reads = append(m.reads, int(time.Since(began).Seconds()))
			}
		}
	}
}

func TestExportsWaitForEachOther(t *testing.T) {
	for _, c := range []struct {
		name               string
		slow               mockExport
		wantFast, wantSlow []int
	}{
		{"slow", mockExport{}, []int{30}, []int{30}},
		{"busy once", mockExport{busyAttempts: 1}, []int{30, 61}, []int{61}},
		{"always busy", mockExport{busyAttempts: 9}, []int{30, 61, 92}, nil},
		{"lost", mockExport{lostAt: volumecopy.StageReady}, []int{21}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fast, slow := &mockExport{delay: time.Second}, &c.slow
				slow.delay = 10 * time.Second
				var all exports
				var nodes sync.WaitGroup
				for _, node := range []*mockExport{fast, slow} {
					near, far := net.Pipe()
					all = append(all, &export{link: volumecopy.NewLink(t.Context(), near, near)})
					nodes.Go(func() { node.run(volumecopy.NewLink(t.Context(), far, far)) })
				}
				all.synchronize()
				all.close()
				nodes.Wait()
				if !slices.Equal(fast.reads, c.wantFast) || !slices.Equal(slow.reads, c.wantSlow) {
					t.Errorf("the nodes read at %v and %v, want %v and %v", fast.reads, slow.reads, c.wantFast, c.wantSlow)
				}
				if all[0].err != nil || (all[1].err != nil) != (slow.lostAt != 0) {
					t.Errorf("the errors are %v and %v", all[0].err, all[1].err)
				}
			})
		})
	}
}
