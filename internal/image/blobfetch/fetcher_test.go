package blobfetch_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	fake "github.com/miniswarm/miniswarm/internal/testkit/fakemanagers"
)

// withLayer runs a test on virtual time with managers that have one layer.
//
// No new seeds: the layer is filler.
func withLayer(t *testing.T, test func(t *testing.T, m *fake.Managers, digest string, layer []byte)) {
	synctest.Test(t, func(t *testing.T) {
		m := fake.Start()
		defer m.Close()
		layer := make([]byte, 4*fake.Large)
		_, _ = rand.NewChaCha8([32]byte{}).Read(layer)
		test(t, m, m.Add(layer), layer)
	})
}

func read(ctx context.Context, f *blobfetch.Fetcher, digest string) (got []byte, err error) {
	err = f.Read(ctx, digest, func(r io.Reader) (err error) {
		got, err = io.ReadAll(r)
		return err
	})
	return got, err
}

// asked returns the managers that got requests, with "!" for a report of damage.
func asked(m *fake.Managers) (addrs string) {
	for _, r := range m.Requests() {
		if addrs += r[:1]; strings.Contains(r, protocol.PathDamaged) {
			addrs += "!"
		}
	}
	return addrs
}

func TestNextManagerServes(t *testing.T) {
	for name, c := range map[string]struct {
		faults []fake.Fault
		asked  string
		err    error
	}{
		"all is well":        {nil, "a", nil},
		"dead and lacking":   {[]fake.Fault{fake.Silent, fake.Lacks}, "bc", nil},
		"stopped":            {[]fake.Fault{fake.Refuses}, "b", nil},
		"broken and stalled": {[]fake.Fault{fake.Breaks, fake.Stalls}, "abc", nil},
		"slow":               {[]fake.Fault{fake.Trickles}, "ab", nil},
		"all slow":           {[]fake.Fault{fake.Trickles, fake.Trickles, fake.Trickles}, "abca", nil},
		"one holder that always breaks off": {
			[]fake.Fault{fake.Breaks, fake.Refuses, fake.Refuses}, "aaaaaaaa", nil},
		"damaged twice": {[]fake.Fault{fake.Damages, fake.Damages}, "aa!bb!c", nil},
		"only copy damaged": {
			[]fake.Fault{fake.Lacks, fake.Damages, fake.Lacks}, "abb!acbb!acbb!acbb!", blobfetch.ErrDamaged},
		"nobody has it":   {[]fake.Fault{fake.Lacks, fake.Lacks, fake.Lacks}, "abc", blobfetch.ErrMissing},
		"holder is away":  {[]fake.Fault{fake.Lacks, fake.Refuses, fake.Lacks}, "ac", blobfetch.ErrUnreachable},
		"node is cut off": {[]fake.Fault{fake.Silent, fake.Silent, fake.Silent}, "", blobfetch.ErrUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			withLayer(t, func(t *testing.T, m *fake.Managers, digest string, layer []byte) {
				m.Fail(c.faults...)
				got, err := read(t.Context(), m.Fetcher(), digest)
				if !errors.Is(err, c.err) || err == nil && !bytes.Equal(got, layer) {
					t.Errorf("got %d bytes and error %v, want the layer or %v", len(got), err, c.err)
				}
				if got := asked(m); got != c.asked {
					t.Errorf("asked %q, want %q", got, c.asked)
				}
			})
		})
	}
}

func TestManagerThatFailedIsAskedLast(t *testing.T) {
	withLayer(t, func(t *testing.T, m *fake.Managers, digest string, _ []byte) {
		m.Fail(fake.Stalls)
		f := m.Fetcher()
		for _, want := range []string{"ab", "b"} {
			if _, err := read(t.Context(), f, digest); err != nil {
				t.Fatal(err)
			}
			if got := asked(m); got != want {
				t.Errorf("asked %q, want %q", got, want)
			}
		}
	})
}

func TestSlowReaderIsNotTheManagersFault(t *testing.T) {
	withLayer(t, func(t *testing.T, m *fake.Managers, digest string, _ []byte) {
		err := m.Fetcher().Read(t.Context(), digest, func(r io.Reader) error {
			_, err := io.CopyN(io.Discard, r, 10)
			time.Sleep(time.Hour)
			return err
		})
		if got := asked(m); err != nil || got != "a" {
			t.Errorf("asked %q, error %v", got, err)
		}
	})
}

func TestDamageExplainsTheReadersError(t *testing.T) {
	withLayer(t, func(t *testing.T, m *fake.Managers, digest string, layer []byte) {
		m.Fail(fake.Damages)
		err := m.Fetcher().Read(t.Context(), digest, func(r io.Reader) error {
			first := make([]byte, 1)
			if _, err := r.Read(first); err != nil || first[0] != layer[0] {
				return errors.New("not an archive")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestReadEndsWithItsContext(t *testing.T) {
	withLayer(t, func(t *testing.T, m *fake.Managers, digest string, _ []byte) {
		m.Fail(fake.Stalls)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := read(ctx, m.Fetcher(), digest); !errors.Is(err, context.Canceled) || asked(m) != "a" {
			t.Errorf("got %v", err)
		}
	})
}

func TestManifests(t *testing.T) {
	withLayer(t, func(t *testing.T, m *fake.Managers, _ string, _ []byte) {
		for _, c := range []struct{ digest, content, err string }{
			{m.Add([]byte("{}")), "{}", ""},
			{m.Add(nil), "", ""},
			{m.Add(make([]byte, 5<<20)), "", "larger than 4 MiB"},
			{"sha256:../needed", "", "is not a digest"},
		} {
			got, err := m.Fetcher().Manifest(t.Context(), c.digest)
			if string(got) != c.content || (err == nil) != (c.err == "") ||
				err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: got %.20q and error %v, want %q and %q", c.digest, got, err, c.content, c.err)
			}
		}
	})
}

func TestNeededRequiresAResponse(t *testing.T) {
	withLayer(t, func(t *testing.T, m *fake.Managers, _ string, _ []byte) {
		m.Need("web:2")
		m.Fail(fake.Lacks, fake.Silent) // a manager of an older version responds with 404
		got, err := m.Fetcher().Needed(t.Context(), []string{"web:1", "web:2"})
		if err != nil || !slices.Equal(got, []string{"web:2"}) {
			t.Errorf("got %v, %v", got, err)
		}
		m.Fail(fake.Lacks, fake.Silent, fake.Refuses)
		if got, err := m.Fetcher().Needed(t.Context(), []string{"web:1"}); err == nil {
			t.Errorf("got %v without an answer", got)
		}
	})
}
