package proxy

import (
	"fmt"
	"testing"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"
)

// BenchmarkIdle measures the resident memory for an HTTPS connection that is idle after one request.
//
//	go test -run - -bench Idle -benchtime 5000x ./internal/https/proxy
func BenchmarkIdle(b *testing.B) {
	for _, version := range []int{1, 2} {
		b.Run(fmt.Sprint("http=", version), func(b *testing.B) {
			r, child, stop := startMeasured(b, "miniswarm", 100)
			defer stop()
			resident := func() int { return must(must(procfs.NewProc(child.Process.Pid)).Stat()).ResidentMemory() }
			expect(b, r.client(version).get("/"), "200")
			before := resident()
			var clients errgroup.Group
			clients.SetLimit(16)
			for range b.N {
				c := r.client(version)
				clients.Go(func() error { c.fetch(100); return nil })
			}
			_ = clients.Wait()
			b.ReportMetric(float64(resident()-before)/1024/float64(b.N), "KiB/conn")
		})
	}
}
