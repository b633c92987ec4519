package wait

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestWithinReturnsTheLastErrorAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, last := time.Now(), error(nil)
		err := Within(t.Context(), time.Second, func() error {
			last = errors.New("not yet")
			return last
		})
		if !errors.Is(err, last) || time.Since(began) != time.Second {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

func TestUpdateRepeatsOnlyAfterAConflict(t *testing.T) {
	lost, refused := fmt.Errorf("rpc error: %w", cluster.ErrOutOfSequence), errors.New("no such node")
	for _, answers := range [][]error{{nil}, {refused}, {lost, lost, nil}, {lost, refused}} {
		calls := 0
		err := Update(t.Context(), func() error { calls++; return answers[calls-1] })
		if calls != len(answers) || !errors.Is(err, answers[calls-1]) {
			t.Errorf("%v: %v after %d calls", answers, err, calls)
		}
	}
}
