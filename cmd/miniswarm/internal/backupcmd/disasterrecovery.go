package backupcmd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// This file prints the result of a disaster recovery ("recover --all"), which restores a whole cluster on one machine,
// and the next steps. "Namesakes" are volumes that it skips, because several old nodes had a volume of that name and
// one node can have only one. "Forgotten" are the old nodes.

// printRestored prints the lines that 'recover --all' adds to the report.
func printRestored(r *backup.Restored, line func(label, format string, args ...any)) {
	list := func(label string, texts []string) {
		for i, text := range texts {
			line(clikit.Choose(i == 0, label, ""), "%s", screen.Plain(text))
		}
	}
	volumes := func(all []backup.RestoredVolume, remark string) (texts []string) {
		for _, v := range all {
			text := fmt.Sprintf("%s from %s (%s)", v.Name, v.Node, humanize.Bytes(v.Size))
			if v.Path != "" {
				text += " for " + v.Path
			}
			texts = append(texts, text+remark)
		}
		return texts
	}
	list("Forgotten", []string{strings.Join(r.Forgotten, ", ") + "; new nodes may have these names",
		"if one of them still runs, so do its containers, and the data there is newer"})
	list("Volumes", volumes(r.Volumes, ""))
	list("Skipped", volumes(r.Namesakes, " stays in the backup: a node has only one volume of a name or path"))
	if missing := slices.Concat(r.Missing, r.Unsaved); len(missing) > 0 {
		list("Missing", append([]string{"the backup is incomplete, and lacks:"}, missing...))
	}
	if len(r.Inconsistent) > 0 {
		list("Unsynced", append([]string{"the backup is inconsistent; check the services that use:"}, r.Inconsistent...))
	}
	list("Not saved", r.LeftOut)
	list("Waiting", r.Waiting)
}

// incomplete returns an error if data has stayed behind or is inconsistent, so that a script notices. r is nil without
// --all.
func incomplete(r *backup.Restored) error {
	switch {
	case r == nil:
	case len(r.Missing)+len(r.Unsaved) > 0:
		return errors.New("the backup is incomplete: see the Missing line of the report")
	case len(r.Inconsistent) > 0:
		return errors.New("the backup is inconsistent: see the Unsynced line of the report")
	case len(r.Namesakes) > 0:
		return errors.New("some volumes stay in the backup until you import them: see the Skipped line of the report")
	}
	return nil
}

// restoredSteps returns what to do after 'recover --all' on the manager at addr.
func restoredSteps(r *backup.Restored, addr string) []string {
	steps := []string{"Watch the services start: miniswarm service ls, and then miniswarm doctor"}
	steps = append(steps, importSteps(r.Namesakes, addr)...)
	if len(r.Waiting) > 0 || len(r.Namesakes) > 0 {
		steps = append(steps, "No node has the old nodes' labels. Add those that constraints ask for:\n"+
			"miniswarm node update --label-add KEY=VALUE NODE")
	}
	if len(r.Namesakes) > 0 {
		steps = append(steps, "When all volumes are imported, make each new node active:\n"+
			"miniswarm node update --availability active NODE")
	}
	if len(r.Domains) > 0 {
		steps = append(steps, "Point these names at this machine in DNS: "+screen.Plain(strings.Join(r.Domains, ", ")))
	}
	return append(steps, "Keep the old machines off: an old manager cannot know of this recovery.\n"+
		"To use one again, first run on it: miniswarm leave --force",
		"Add nodes: 'miniswarm token manager' and 'miniswarm token worker' print the commands.",
		"Make a backup, and set up its timer on this machine: see docs/backups.md")
}

// importSteps returns a step for each old node with skipped volumes. Its successor joins drained, because a global
// service would start there at once, on an empty volume.
func importSteps(skipped []backup.RestoredVolume, addr string) (steps []string) {
	imports := map[string]string{}
	for _, v := range skipped {
		imports[v.Node] += "\n" + screen.Plain(fmt.Sprintf(
			"miniswarm volume import %s NODE --from-backup FILE --key-file KEY --from-node %s", v.Name, v.Node))
	}
	for _, old := range slices.Sorted(maps.Keys(imports)) {
		steps = append(steps, fmt.Sprintf("Join a new machine in place of %s, drained, so that nothing starts there "+
			"without its data.\n'miniswarm token -q worker' prints the TOKEN. On that machine, run:\n"+
			"miniswarm join --availability drain --token TOKEN %s\n"+
			"Then run this here, with its name as NODE. For a backup from a pipe, FILE is -.%s",
			screen.Plain(old), addr, imports[old]))
	}
	return steps
}

// trialSteps returns what to do after testing a restore with 'recover --trial'. r is nil without --all.
func trialSteps(r *backup.Restored) []string {
	const look = "Inspect the restored data: miniswarm service ls, secret ls, config ls\n" +
		"Do not make this node active, and do not let any machine join or rejoin it."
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
		"The trial wrote to no host path of a service: such data is in volumes whose names end in -trial.\n" +
			"The volumes stay until you delete them on this machine: docker volume rm " + strings.Join(names, " "),
	}
}
