package requestlog

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"time"
)

// This file merges the HTTP access logs of all nodes on the leader, for "domain logs". A mark is an entry with only a
// time: a node sends one after its existing entries, and then periodically with Follow, to say that no earlier entry
// will come. A notice is an entry that reports missing requests.

// idleTimeout is how long a node may say nothing, before the others go on without it.
const idleTimeout = 15 * time.Second

// Source is one node's response to a [Query].
type Source struct {
	Node string
	// Open returns the response. The end of ctx must end the reading too.
	Open func(ctx context.Context) (io.ReadCloser, error)
}

// stream is a source that is being read.
type stream struct {
	Source
	entries chan Entry // closed at the end
	head    Entry
}

// Merge passes the entries of all sources to each, in the order of time. It calls flush before it may wait. A source
// that fails is named in a notice. With Follow, it returns when Until has passed, ctx has ended, or no source is left.
func Merge(ctx context.Context, q Query, sources []Source, each func(Entry), flush func()) {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	var streams []*stream
	for _, source := range sources {
		s := &stream{Source: source, entries: make(chan Entry, 64)}
		streams = append(streams, s)
		readers.Go(func() { s.read(ctx, q.Follow) })
	}
	withTail(q.Tail, each, func(each func(Entry)) {
		inOrder(slices.Clone(streams), each, func(time.Time) bool { return false })
	})
	if flush(); q.Follow {
		inOrder(streams, each, func(mark time.Time) bool {
			flush()
			return q.Until.IsZero() || mark.Before(q.Until)
		})
	}
}

// inOrder merges streams. At a mark, goesOn says whether to read more of that stream.
func inOrder(streams []*stream, each func(Entry), goesOn func(mark time.Time) bool) {
	streams = slices.DeleteFunc(streams, func(s *stream) bool { return !s.advance() })
	for len(streams) > 0 {
		first := slices.MinFunc(streams, func(a, b *stream) int { return a.head.Time.Compare(b.head.Time) })
		if !first.head.isMark() {
			each(first.head)
		}
		if first.head.isMark() && !goesOn(first.head.Time) || !first.advance() {
			streams = slices.DeleteFunc(streams, func(s *stream) bool { return s == first })
		}
	}
}

func (s *stream) advance() (ok bool) {
	s.head, ok = <-s.entries
	s.head.Node = s.Node
	return ok
}

func (s *stream) read(ctx context.Context, follow bool) {
	defer close(s.entries)
	send := func(e Entry) {
		select {
		case s.entries <- e:
		case <-ctx.Done():
		}
	}
	if err := s.decode(ctx, follow, send); err != nil && ctx.Err() == nil {
		send(Entry{Notice: "its requests are missing: " + err.Error()})
	}
}

func (s *stream) decode(ctx context.Context, follow bool, send func(Entry)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := time.AfterFunc(idleTimeout, cancel)
	defer watch.Stop()
	body, err := s.Open(ctx)
	if err == nil {
		defer body.Close()
	} else if ctx.Err() == nil {
		return err
	}
	for in := json.NewDecoder(body); err == nil; {
		var e Entry
		if err = in.Decode(&e); err == nil {
			watch.Stop() // a slow user is not the node's fault
			if send(e); e.isMark() && !follow {
				return nil
			}
			watch.Reset(idleTimeout)
		}
	}
	return errors.New("it no longer answers")
}
