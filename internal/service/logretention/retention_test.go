package logretention

import (
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
)

func TestSurplus(t *testing.T) {
	now := time.Unix(1e9, 0)
	var files []file
	for _, f := range []struct {
		name  string
		class class
		days  time.Duration
	}{
		{"web-expired", firstCrash, 8}, {"gone-1", ordinary, 0},
		{"db-1", ordinary, 6}, {"db-2", ordinary, 5},
		{"web-first", firstCrash, 4}, {"web-1", ordinary, 3}, {"web-2", ordinary, 2}, {"web-3", ordinary, 1},
		{"web-loop1", laterCrash, 1}, {"web-loop2", laterCrash, 0},
	} {
		service, _, _ := strings.Cut(f.name, "-")
		files = append(files, file{f.name, service, f.class, 1, now.Add(-f.days * 24 * time.Hour)})
	}
	order := strings.Fields("gone-1 web-expired web-loop1 web-loop2 web-1 web-2 db-1 web-3 db-2 web-first")
	for size := range 9 {
		var got []string
		for _, f := range surplus(files, protocol.LogKeeping{Age: week, Size: int64(size),
			Services: []string{"db", "web"}}, now) {
			got = append(got, f.name)
		}
		if want := order[:len(order)-size]; strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("with room for %d files these go: %s; want %s", size, got, want)
		}
	}
}

func TestAllowedSize(t *testing.T) {
	const size, gib = 4 << 30, 1 << 30
	for _, tt := range []struct {
		disk diskspace.Space
		want int64
	}{
		{diskspace.Space{Total: 20 * gib, Free: 10 * gib}, size},
		{diskspace.Space{Total: 20 * gib, Free: 2 * gib}, 2 * gib},
		{diskspace.Space{Total: 20 * gib, Free: 1 * gib}, 1 * gib},
		{diskspace.Space{Total: 1000 * gib, Free: 6 * gib}, 3 * gib},
		{diskspace.Space{Total: 1000 * gib, Free: 1 * gib}, 0},
		{diskspace.Space{Total: 20 * gib, Free: 10 * gib, Inodes: 1e6, FreeInodes: 10}, 0},
	} {
		if got := allowedSize(size, []file{{size: 2 * gib}}, tt.disk); got != tt.want {
			t.Errorf("%+v: %d, want %d", tt.disk, got, tt.want)
		}
	}
}

func TestFirstCrashes(t *testing.T) {
	all := loops{}
	for _, tt := range []struct {
		name, release string
		slot, minute  int
		want          class
	}{
		{"the first", "a", 1, 10, firstCrash},
		{"the next", "a", 1, 11, laterCrash},
		{"an earlier one that is removed later", "a", 1, 9, firstCrash},
		{"another replica", "a", 2, 12, firstCrash},
		{"a slow loop", "a", 1, 60, laterCrash},
		{"which goes on", "a", 1, 110, laterCrash},
		{"another release", "b", 1, 111, firstCrash},
		{"back again", "a", 1, 112, laterCrash},
		{"after a quiet hour", "a", 1, 180, firstCrash},
	} {
		crash := Task{Crashed: true, Release: tt.release, Ended: time.Unix(int64(60*tt.minute), 0)}
		if crash.Slot = tt.slot; all.classOf(crash) != tt.want {
			t.Errorf("%s is not of the class %s", tt.name, tt.want)
		}
	}
}
