package usage

import (
	"slices"
	"time"
)

// This file stores one time series of the leader's metrics history compactly, and downsamples it. A row has one value
// for each metric (column). Nodes measure the first columns, and the reverse proxies count the rest (sample.go).

// entry is a stored sample. Its time is in milliseconds since the history began, which is right across steps of the
// wall clock.
type entry struct {
	at  int64
	row row
}

// series has the samples of one node, replica or service: all of the last minute, and means of the last hour.
type series struct {
	recent, older entries
	// open collects the samples for the next mean, since the time openSince.
	open      total
	openSince int64
}

// add stores a sample. A mean covers the time step.
func (s *series) add(e entry, step time.Duration) {
	if s.recent.len() == 0 {
		s.openSince = e.at
	} else if e.at-s.openSince >= step.Milliseconds() {
		s.older.keep(entry{s.recent.last().at, s.open.mean()}, Retention)
		s.open, s.openSince = total{}, e.at
		if most := 2 * int(Retention/step); s.older.len() > most { // the cluster has grown
			s.older = s.older.halved()
		}
	}
	s.open.add(e.row)
	s.recent.keep(e, Detail)
}

// entries is a list, the oldest first. It allocates columns for request metrics only once an entry has had some.
type entries struct {
	times []int64
	// values has width of them for each time.
	values []Value
	width  int
}

func (l *entries) len() int    { return len(l.times) }
func (l *entries) last() entry { return l.get(l.len() - 1) }

func (l *entries) get(i int) entry {
	e := entry{at: l.times[i]}
	copy(e.row[:l.width], l.values[i*l.width:])
	return e
}

// keep appends an entry, and drops those that are older than it by more than age. The list grows in small steps,
// because there are many lists.
func (l *entries) keep(e entry, age time.Duration) {
	old := l.firstAfter(e.at - age.Milliseconds())
	l.times, l.values = slices.Delete(l.times, 0, old), slices.Delete(l.values, 0, old*l.width)
	width := max(l.width, measured)
	if slices.ContainsFunc(e.row[measured:], Value.Known) {
		width = columns
	}
	if n := l.len(); n == cap(l.times) || cap(l.times) > 2*n+4 || width != l.width {
		capacity := n + n/8 + 2
		moved := entries{make([]int64, 0, capacity), make([]Value, 0, capacity*width), width}
		for i := range n {
			moved.append(l.get(i))
		}
		*l = moved
	}
	l.append(e)
}

func (l *entries) append(e entry) {
	l.times, l.values = append(l.times, e.at), append(l.values, e.row[:l.width]...)
}

// firstAfter returns the index of the first entry that is later than a time.
func (l *entries) firstAfter(at int64) int {
	i, _ := slices.BinarySearch(l.times, at+1)
	return i
}

// halved returns the means of pairs of entries.
func (l *entries) halved() entries {
	capacity := l.len()/2 + 1
	means := entries{make([]int64, 0, capacity), make([]Value, 0, capacity*l.width), l.width}
	for i := 0; i < l.len(); i += 2 {
		var t total
		end := min(i+2, l.len())
		for j := i; j < end; j++ {
			t.add(l.get(j).row)
		}
		means.append(entry{l.times[end-1], t.mean()})
	}
	return means
}

// points returns the entries after a time: the means until the recent samples begin, and then those.
func points[S Sample](s *series, began time.Time, after int64) []Point[S] {
	if s == nil || s.recent.len() == 0 {
		return nil
	}
	older, recent := s.older.firstAfter(after), s.recent.firstAfter(after)
	olderEnd := s.older.firstAfter(s.recent.times[0] - 1)
	out := make([]Point[S], 0, max(0, olderEnd-older)+s.recent.len()-recent)
	add := func(l *entries, from, to int) {
		for i := from; i < to; i++ {
			out = append(out, Point[S]{Time: began.Add(time.Duration(l.times[i]) * time.Millisecond)})
			fill(&out[len(out)-1].Use, l.values[i*l.width:(i+1)*l.width])
		}
	}
	add(&s.older, older, olderEnd)
	add(&s.recent, recent, s.recent.len())
	return out
}
