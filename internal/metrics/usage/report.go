package usage

import (
	"encoding/binary"
	"errors"
	"math"
)

// Report has the samples that a node takes at one time.
type Report struct {
	Node  Node
	Tasks []TaskSample
}

// TaskSample is the sample of a running task.
type TaskSample struct {
	ID  string
	Use Replica
}

// Encode returns the report as a node sends it: the number of columns, the node's row, and for each task the length of
// its id, the id and its row. A metric takes four bytes.
func (r Report) Encode() []byte {
	data := appendRow(append(make([]byte, 0, (1+len(r.Tasks))*(32+4*measured)), measured), rowOf(r.Node))
	for _, t := range r.Tasks {
		if len(t.ID) <= math.MaxUint8 {
			data = appendRow(append(append(data, byte(len(t.ID))), t.ID...), rowOf(t.Use))
		}
	}
	return data
}

func appendRow(data []byte, r row) []byte {
	for _, v := range r[:measured] {
		data = binary.BigEndian.AppendUint32(data, ^v.inverted)
	}
	return data
}

var errCutOff = errors.New("the samples are truncated")

// Decode reads what [Report.Encode] of any version returned. Values that no machine can have are unknown.
func Decode(data []byte) (Report, error) {
	if len(data) == 0 || len(data) < 1+4*int(data[0]) {
		return Report{}, errCutOff
	}
	size := 4 * int(data[0])
	r := Report{Node: sampleOf[Node](readRow(data[1:1+size], &mostOfNode))}
	for data = data[1+size:]; len(data) > 0 && len(r.Tasks) < MaxSeries; {
		end := 1 + int(data[0])
		if len(data) < end+size {
			return Report{}, errCutOff
		}
		use := sampleOf[Replica](readRow(data[end:end+size], &mostOfReplica))
		r.Tasks, data = append(r.Tasks, TaskSample{string(data[1:end]), use}), data[end+size:]
	}
	return r, nil
}

// The largest plausible values.
var (
	mostCores, mostBytes, mostCount, whole = Known(1 << 14), Known(1 << 60), Known(1 << 30), Known(1)

	mostOfReplica = rowOf(Replica{
		CPU: mostCores, CPULimit: mostCores, Throttled: whole, ThrottledTime: mostCores, Waiting: whole,
		Memory: mostBytes, MemoryLimit: mostBytes, Kills: mostCount, Threads: mostCount,
		NewConnections: mostCount, OpenConnections: mostCount, Unanswered: mostCount, Pending: mostCount,
		Cache: mostBytes,
	})
	mostOfNode = rowOf(Node{
		CPUs: mostCores, Busy: mostCores, Steal: mostCores, ReplicaCPU: mostCores, Waiting: whole,
		Memory: mostBytes, MemoryTotal: mostBytes, Room: mostBytes,
		DiskFree: mostBytes, DiskTotal: mostBytes, StateFree: mostBytes, StateTotal: mostBytes,
	})
)

func readRow(data []byte, most *row) (r row) {
	for i := range min(measured, len(data)/4) {
		if x := float64(math.Float32frombits(binary.BigEndian.Uint32(data[4*i:]))); x <= most[i].Or(0) {
			r[i] = Known(x)
		}
	}
	return r
}
