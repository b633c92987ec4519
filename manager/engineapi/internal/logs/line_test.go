package logs

import (
	"slices"
	"testing"
	"time"
)

func TestNewLinesWaitForEarlierOnes(t *testing.T) {
	var s sorter
	for i, step := range []struct{ arrive, due []int64 }{
		{[]int64{3, 1}, nil},
		{[]int64{5, 2}, []int64{1, 2, 3}},
		{[]int64{4, 9999}, []int64{4, 5}}, // from a node with a wrong clock
		{nil, []int64{9999}},
		{[]int64{7}, nil},
		{[]int64{6}, []int64{6, 7}},
	} {
		for _, second := range step.arrive {
			s.add(line{order: time.Unix(second, 0)})
		}
		var got []int64
		for _, l := range s.due() {
			got = append(got, l.order.Unix())
		}
		if !slices.Equal(got, step.due) {
			t.Errorf("step %d: got %v, want %v", i, got, step.due)
		}
	}
}

func TestTailHasALimit(t *testing.T) {
	var l line
	l.Data = make([]byte, 1<<20)
	for limit, want := range map[int]error{100: nil, 200: errTailTooLong} {
		last, err := tail{limit: limit}, error(nil)
		for range 1000 {
			err = last.add(l)
		}
		if err != want {
			t.Errorf("%d lines: %v", limit, err)
		}
	}
}
