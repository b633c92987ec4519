package keyderivation

import (
	"runtime"
	"sync"
	"testing"
)

const need = 64 << 20

// held returns the size of the heap that the system has not got back.
func held() int64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapSys - m.HeapReleased)
}

func TestDerivationsNeedTheMemoryOfOneAndReturnIt(t *testing.T) {
	before := held()
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			grown, _ := Run(func() (int64, error) {
				memory := make([]byte, need)
				defer runtime.KeepAlive(memory)
				runtime.Gosched()
				return held() - before, nil
			})
			if grown < need/2 || grown > need*3/2 {
				t.Errorf("the heap has grown by %d MiB during a derivation of %d MiB", grown>>20, need>>20)
			}
		})
	}
	all.Wait()
	if grown := held() - before; grown > need/4 {
		t.Errorf("%d MiB were not returned", grown>>20)
	}
}
