package httpapi

import (
	"encoding/json"
	"net/http/httptest"
	"slices"
	"testing"
)

// largestWrite records the size of the largest write.
type largestWrite struct {
	*httptest.ResponseRecorder
	size int
}

func (w *largestWrite) Write(p []byte) (int, error) {
	w.size = max(w.size, len(p))
	return w.ResponseRecorder.Write(p)
}

func TestLongListsAreSentInPieces(t *testing.T) {
	type config struct{ Data []byte }
	for _, n := range []int{0, 1, 2, 100} {
		list := slices.Repeat([]config{{make([]byte, listChunk/2)}}, n)
		w := &largestWrite{ResponseRecorder: httptest.NewRecorder()}
		WriteJSON(w, 200, list)
		if want, _ := json.Marshal(list); w.Body.String() != string(want)+"\n" || w.size > 2*listChunk {
			t.Errorf("%d elements: %d bytes instead of %d, %d at once", n, w.Body.Len(), len(want)+1, w.size)
		}
	}
}
