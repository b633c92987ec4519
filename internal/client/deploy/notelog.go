package deploy

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxSubjects is how many further subjects a note names, except in a dry run.
const maxSubjects = 3

// resultMark replaces the beginning of a result's digest, whose length the leader limits.
const resultMark = "r"

// note is advice that holds for as long as its subject stays the same. What a command itself deletes, exposes or fails
// to deploy is no note, and is printed directly.
type note struct {
	// prefix precedes the text. It has the position in the files, which may change without making the note new.
	prefix string
	// subject is a key or mount, "" if the text names it.
	subject string
	text    string
}

// noteLog prints each note once. The stack's history carries the digests from one deployment to the next, so that this
// also works in CI. One goroutine uses a noteLog.
type noteLog struct {
	// known has the digests of the previous deployment, and current those that apply to this one.
	known, current []string
	allSubjects    bool
}

// isNew records that a note applies, and reports whether the user has yet to see it.
func (l *noteLog) isNew(subject, text string) bool { return l.add(digestOf(subject, text)) }

// isNewResult is isNew for what only a rollout finds out: the table, and the notes of nodes.
func (l *noteLog) isNewResult(subject, text string) bool {
	return l.add(resultMark + digestOf(subject, text)[len(resultMark):])
}

func digestOf(subject, text string) string {
	sum := sha256.Sum256([]byte(subject + "\x00" + text))
	return hex.EncodeToString(sum[:8])
}

func (l *noteLog) add(digest string) (isNew bool) {
	if slices.Contains(l.current, digest) {
		return false
	}
	l.current = append(l.current, digest)
	return !slices.Contains(l.known, digest)
}

// keepResults passes on the previous deployment's results. A deployment without a table cannot tell which still apply.
func (l *noteLog) keepResults() {
	for _, digest := range l.known {
		if strings.HasPrefix(digest, resultMark) {
			l.add(digest)
		}
	}
}

// print prints the notes that are new. Those with the same text share a line.
func (l *noteLog) print(w io.Writer, notes ...note) {
	var firsts []note
	subjects := make(map[string][]string) // by text
	for _, n := range notes {
		if !l.isNew(n.subject, n.text) {
			continue
		}
		if subjects[n.text] == nil {
			firsts = append(firsts, n)
		}
		subjects[n.text] = append(subjects[n.text], n.subject)
	}
	for _, n := range firsts {
		fmt.Fprintln(w, n.prefix+n.text+l.alsoFor(subjects[n.text][1:]))
	}
}

func (l *noteLog) alsoFor(subjects []string) string {
	switch {
	case len(subjects) == 0:
		return ""
	case len(subjects) <= maxSubjects || l.allSubjects:
		return " (also " + strings.Join(subjects, ", ") + ")"
	}
	return fmt.Sprintf(" (also %s and %d more, which --dry-run lists)",
		strings.Join(subjects[:maxSubjects], ", "), len(subjects)-maxSubjects)
}
