package compose

import (
	"fmt"
	"slices"
	"strings"
)

// This file looks up where a key is written in the Compose files, so that errors and notes can name its file and line.
// A note is a warning about a key that is ignored or interpreted differently. scankeys.go records the locations.

// place is the location of a key or list item in a Compose file.
type place struct {
	file string
	line int
	path string
	// raw and value are a single value before and after its variables are replaced.
	raw, value string
}

func (p place) error(text string) *FileError {
	return &FileError{File: p.file, Line: p.line, Path: p.path, Text: text}
}

// differs returns a note that only tells how another program differs.
func differs(here, elsewhere string) string {
	return here + "; " + needsNoAction + " (" + elsewhere + ")"
}

// note adds a note, once for a line that several services use through an alias or through extends.
func (s *Stack) note(at place, text string) {
	key := at.path[strings.LastIndexByte(at.path, '.')+1:]
	s.noteUnless(Note{at.file, at.line, key, text}, at, text)
}

// noteOnce adds a note once for each file.
func (s *Stack) noteOnce(at place, text string) {
	s.noteUnless(Note{File: at.file, Text: text}, at, text)
}

func (s *Stack) noteUnless(seen Note, at place, text string) {
	if !s.noted[seen] {
		s.noted[seen] = true
		s.Notes = append(s.Notes, Note{at.file, at.line, at.path, text})
	}
}

func objectOf(path []string) string { return strings.Join(path[:min(len(path), 2)], ".") }

// findAll returns the places of a key, one for each file that has it.
func (s *Stack) findAll(path ...string) (found []place) {
	joined := strings.Join(path, ".")
	for _, p := range s.places[objectOf(path)] {
		if p.path == joined {
			found = append(found, p)
		}
	}
	return found
}

// find returns the last place of a key. If no file has the key, find returns the place of the nearest key above it.
func (s *Stack) find(path ...string) place {
	for n := len(path); n > 0; n-- {
		if found := s.findAll(path[:n]...); len(found) > 0 {
			return found[len(found)-1]
		}
	}
	return place{file: s.opts.Files[0].Name, line: 1, path: strings.Join(path, ".")}
}

// findWord returns the last place below a key that has the word as its key or in its value, or else the key's place.
// The index of an item does not find it, because merging changes the indexes.
func (s *Stack) findWord(word string, path ...string) place {
	below, separate := strings.Join(path, ".")+".", strings.NewReplacer("=", ":", "/:", ":", "[", "", "]", "").Replace
	for _, p := range slices.Backward(s.places[objectOf(path)]) {
		key, ok := strings.CutPrefix(p.path, below)
		if ok && (key == word || strings.Contains(separate(":"+p.value+":"), separate(":"+word+":"))) {
			return p
		}
	}
	return s.find(path...)
}

func (s *Stack) errorAt(text string, path ...string) error { return s.find(path...).error(text) }

// Position returns the position of a key as FILE:LINE. If several files have the key, the last one counts.
func (s *Stack) Position(path ...string) string {
	p := s.find(path...)
	return fmt.Sprintf("%s:%d", p.file, p.line)
}

// RawValue returns the value of a key as it is written, with its variables. If several files have the key, the last one
// counts. RawValue returns "" if no file has the key, or if its value is a list or mapping.
func (s *Stack) RawValue(path ...string) string {
	if p := s.find(path...); p.path == strings.Join(path, ".") {
		return p.raw
	}
	return ""
}
