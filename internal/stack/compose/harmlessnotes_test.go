package compose

import (
	"slices"
	"testing"
)

func TestNotesWithoutActionAreOnlyForNewServices(t *testing.T) {
	s := mustLoad(t, fileWith(web+`    restart: always
    ports: [{target: 1, name: a}]
    oom_score_adj: 1
    ipc: host
  web2:
    image: a
    restart: on-failure
`))
	for added, want := range map[string][]int{"": {7}, "web": {4, 6, 7}, "web2": {7, 10}} {
		notes := s.NotesAgain(func(service string) bool { return service == added })
		if got := each(notes, func(n Note) int { return n.Line }); !slices.Equal(got, want) {
			t.Errorf("with the new service %q, the notes are %v; want the lines %v", added, notes, want)
		}
	}
}
