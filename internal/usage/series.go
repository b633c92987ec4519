package usage

import (
	"slices"
	"time"
)

// entry is a stored sample. Its time is in milliseconds since the history began, which is right across steps of the
// wall clock.
type entry struct {
	at  int64
	row row
}

// series has the samples of one node, replica or service: all of the last minute, and means of the last hour.
type series struct {
	recent, older []entry
	// open collects the samples for the next mean, since the time openSince.
	open      total
	openSince int64
}

// add stores a sample. A mean covers the time step.
func (s *series) add(e entry, step time.Duration) {
	if n := len(s.recent); n == 0 {
		s.openSince = e.at
	} else if e.at-s.openSince >= step.Milliseconds() {
		s.older = keep(s.older, entry{s.recent[n-1].at, s.open.mean()}, Retention)
		s.open, s.openSince = total{}, e.at
		if most := 2 * int(Retention/step); len(s.older) > most { // the cluster has grown
			s.older = halved(s.older)
		}
	}
	s.open.add(e.row)
	s.recent = keep(s.recent, e, Detail)
}

// keep appends an entry, and drops those that are older than it by more than age. The list grows in small steps,
// because there are many lists.
func keep(list []entry, e entry, age time.Duration) []entry {
	list = slices.Delete(list, 0, firstAfter(list, e.at-age.Milliseconds()))
	if n := len(list); n == cap(list) || cap(list) > 2*n+4 {
		list = append(make([]entry, 0, n+n/8+2), list...)
	}
	return append(list, e)
}

// firstAfter returns the index of the first entry that is later than a time.
func firstAfter(list []entry, at int64) int {
	i, _ := slices.BinarySearchFunc(list, at, func(e entry, at int64) int {
		if e.at > at {
			return 1
		}
		return -1
	})
	return i
}

// halved returns the means of pairs of entries.
func halved(list []entry) []entry {
	means := make([]entry, 0, len(list)/2+1)
	for pair := range slices.Chunk(list, 2) {
		var t total
		for _, e := range pair {
			t.add(e.row)
		}
		means = append(means, entry{pair[len(pair)-1].at, t.mean()})
	}
	return means
}

// points returns the entries after a time: the means until the recent samples begin, and then those.
func points[S Sample](s *series, began time.Time, after int64) []Point[S] {
	if s == nil || len(s.recent) == 0 {
		return nil
	}
	older := s.older[:firstAfter(s.older, s.recent[0].at-1)]
	older, recent := older[firstAfter(older, after):], s.recent[firstAfter(s.recent, after):]
	out := make([]Point[S], 0, len(older)+len(recent))
	for _, list := range [][]entry{older, recent} {
		for _, e := range list {
			out = append(out, Point[S]{began.Add(time.Duration(e.at) * time.Millisecond), sampleOf[S](e.row)})
		}
	}
	return out
}
