package compose

import (
	"fmt"
	"slices"
	"strings"
)

// A note is a warning about a key of a Compose file that is ignored or interpreted differently. This file summarizes
// the notes that need no action, and omits them from later deployments, so that important ones stand out.

const (
	describesPort   = "it only describes the port"
	dotsAreReplaced = "has - for each dot in the cluster, whose names have no dots; containers find services under both"
	restartsAnyTime = readAsPolicy + "any"
	readAsPolicy    = "read as deploy.restart_policy with condition: "
	neverRestarts   = "read as the restart condition none: a replica that exits, or whose node fails, is not replaced"
	needsNoAction   = "no action is needed"
)

// harmless has the texts of the notes that ask nothing of the user, each with its part of their summary.
var harmless = map[string]string{
	restartsAnyTime:             "restart is read as the restart condition any",
	dotsAreReplaced:             "dots in names become - in the cluster",
	"ignored: " + describesPort: "descriptions of ports are ignored",
}

// NotesAgain returns the notes for a later deployment. Of those that need no action, it has only the ones about the
// services for whose keys isNew holds.
func (s *Stack) NotesAgain(isNew func(service string) bool) []Note {
	return summarizeHarmless(slices.DeleteFunc(slices.Clone(s.allNotes), func(n Note) bool {
		for key := range s.services {
			if isNew(key) && strings.HasPrefix(n.Path+".", "services."+key+".") {
				return false
			}
		}
		return harmless[n.Text] != "" || n.Text == neverRestarts || strings.HasPrefix(n.Text, readAsPolicy) ||
			strings.Contains(n.Text, needsNoAction)
	}))
}

// summarizeHarmless replaces several harmless notes by one, at the place of the first, so that they hide no others.
func summarizeHarmless(notes []Note) (out []Note) {
	var parts []string
	first, count := 0, 0
	for _, n := range notes {
		part, ok := harmless[n.Text]
		if ok && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
		if ok && count == 0 {
			first = len(out)
		}
		if !ok || count == 0 {
			out = append(out, n)
		}
		if ok {
			count++
		}
	}
	if count > 1 {
		out[first].Text = fmt.Sprintf(needsNoAction+" for this and similar keys (%d in all): %s",
			count, strings.Join(parts, "; "))
	}
	return out
}
