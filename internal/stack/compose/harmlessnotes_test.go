package compose

import (
	"slices"
	"testing"
)

func TestNotesWithoutActionAreLeftOut(t *testing.T) {
	s := mustLoad(t, fileWith(web+`    restart: always
    expose: [80]
    oom_score_adj: 1
    ipc: host
  web2:
    image: a
    restart: on-failure
`))
	if notes := s.NotesToActOn(); !slices.Equal(each(notes, func(n Note) int { return n.Line }), []int{7}) {
		t.Errorf("the notes are %v; want only that of line 7", notes)
	}
}
