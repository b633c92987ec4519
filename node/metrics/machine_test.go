package metrics

import (
	"math"
	"os"
	"testing"
	"testing/fstest"
)

func TestMachineUse(t *testing.T) {
	proc := t.TempDir()
	if cpu, memory := usedCPUSeconds(proc), usedMemory(proc); !math.IsNaN(cpu) || !math.IsNaN(memory) {
		t.Errorf("without files: %v seconds and %v bytes, want NaN", cpu, memory)
	}
	err := os.CopyFS(proc, fstest.MapFS{
		"stat":    {Data: []byte("cpu  100 200 400 90000 8000 800 1600 7000 50 50\n")},
		"meminfo": {Data: []byte("MemTotal: 10 kB\nMemFree: 1 kB\nMemAvailable: 6 kB\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if cpu, memory := usedCPUSeconds(proc), usedMemory(proc); cpu != 31 || memory != 4096 {
		t.Errorf("got %v seconds and %v bytes, want 31 and 4096", cpu, memory)
	}
}
