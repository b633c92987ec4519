package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/internal/base/bytesize"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// printRestored prints the lines that 'recover --all' adds to the report.
func printRestored(r *backup.Restored, line func(label, format string, args ...any)) {
	list := func(label string, texts []string) {
		for i, text := range texts {
			line(choose(i == 0, label, ""), "%s", screen.Plain(text))
		}
	}
	volumes := func(all []backup.RestoredVolume, remark string) (texts []string) {
		for _, v := range all {
			texts = append(texts, fmt.Sprintf("%s from %s (%s)%s", v.Name, v.Node, bytesize.Text(v.Size), remark))
		}
		return texts
	}
	list("Forgotten", []string{strings.Join(r.Forgotten, ", ") + "; new nodes may have these names",
		"if one of them still runs, so do its containers, and the data there is newer"})
	list("Volumes", volumes(r.Volumes, ""))
	list("Skipped", volumes(r.Namesakes, " stays in the backup: a node has only one volume of a name"))
	if len(r.Missing) > 0 {
		list("Missing", append([]string{"the backup is incomplete, and lacks:"}, r.Missing...))
	}
	list("Not saved", r.LeftOut)
	list("Waiting", r.Waiting)
}

// incomplete lets a script notice that the backup lacks data. r is nil without --all.
func incomplete(r *backup.Restored) error {
	if r == nil || len(r.Missing) == 0 {
		return nil
	}
	return errors.New("the backup is incomplete: see the line Missing of the report")
}

// restoredSteps returns what to do after 'recover --all'.
func restoredSteps(r *backup.Restored) []string {
	steps := []string{"Watch the services start: miniswarm service ls, and then miniswarm doctor"}
	if len(r.Waiting) > 0 {
		steps = append(steps, "Help the services that are waiting, see above. This node has none of the old nodes' labels:\n"+
			"miniswarm node update --label-add KEY=VALUE NODE")
	}
	if len(r.Domains) > 0 {
		steps = append(steps, "Point these names at this machine in DNS: "+screen.Plain(strings.Join(r.Domains, ", ")))
	}
	steps = append(steps, "Keep the old machines off: an old manager cannot know of this recovery.\n"+
		"To use one again, first run on it: miniswarm leave --force",
		"Add nodes: 'miniswarm token manager' and 'miniswarm token worker' print the commands.")
	if len(r.Namesakes) > 0 {
		steps = append(steps, "Bring each skipped volume to a node of its own:\n"+
			"miniswarm volume import VOLUME NODE --from-backup FILE --key-file KEY --from-node OLD-NODE\n"+
			"When all volumes of a service are imported: miniswarm service update --force SERVICE")
	}
	return append(steps, "Make a backup, and set up its timer on this machine: see docs/nightly-backup.md")
}

// trialSteps returns what to do after 'recover --trial'. r is nil without --all.
func trialSteps(r *backup.Restored) []string {
	const look = "Look at what the backup has: miniswarm service ls, secret ls, config ls\n" +
		"Do not make this node active, and let no machine join or rejoin it."
	if r == nil || len(r.Volumes) == 0 {
		return []string{look, "End the trial, which deletes the restored data: miniswarm leave --force"}
	}
	var names []string
	for _, v := range r.Volumes {
		names = append(names, v.Name)
	}
	return []string{
		look,
		"Query a database: start its image on its volume, on this machine and without a network.\n" +
			"docker run -d --name drill --network none -v VOLUME:PATH IMAGE\n" +
			"docker exec drill COMMAND\n" +
			"docker rm -f drill",
		"End the trial: miniswarm leave --force",
		"The volumes stay until you delete them on this machine: docker volume rm " + strings.Join(names, " "),
	}
}
