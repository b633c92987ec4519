package releases

import (
	"cmp"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// A note is a warning that 'stack deploy' prints about the Compose files. A release stores the digests of the notes
// that the user has seen, so that the next deployment prints only new ones.

// These bound what a client can store in a release. Further notes are printed again.
const maxNotes, maxDigestLength = 1000, 16

// knownNotes returns the digests of the notes that the next deployment need not print.
func (s *Stack) knownNotes() []string { return cmp.Or(s.newest(), &cluster.Release{}).Notes }

// notesAfter returns the digests that a release has after a report. The new notes of a deployment that has failed or
// ended halfway stay new, because they may name the cause.
func (s *Stack) notesAfter(r *cluster.Release, report api.ReleaseReport) []string {
	isDetached := report.State == cluster.ReleaseInterrupted && report.Written
	isComplete := report.State == cluster.ReleaseSucceeded || isDetached
	isRollback := r.Restores != 0 // it reads no files, and prints no table
	if !isComplete || isRollback {
		return r.Notes
	}
	var notes []string
	for _, digest := range report.Notes[:min(len(report.Notes), maxNotes)] {
		if len(digest) <= maxDigestLength {
			notes = append(notes, digest)
		}
	}
	slices.Sort(notes)
	return notes
}
