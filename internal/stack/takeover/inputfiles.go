package takeover

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// Input has the files that the deployment reads: as their flags name them, or else from [Facts.Dir].
type Input struct {
	Files, EnvFiles []string
	// AreDefault is set if no flag has chosen Files. EnvFiles is empty without its flag.
	AreDefault bool
}

// compareInput refuses default files that Compose was told not to read. They often have development settings.
// Containers may come from several commands, and only the user knows which was right.
func (d *decider) compareInput(p api.ComposeProject) {
	services := make(map[string][]string) // by the flags that match them
	for _, c := range p.Containers {
		used := cmp.Or(c.Details, &api.ComposeDetails{Files: p.Files})
		isLeftOver := !c.Running && isRunning(p)
		if flags := d.matchingFlags(p.Dir, used); flags != "" && d.isNew(c) && !isLeftOver {
			services[flags] = append(services[flags], c.Service)
		}
	}
	command := "miniswarm stack deploy --take-over"
	if d.DryRun {
		command += " --dry-run"
	}
	for _, flags := range slices.Sorted(maps.Keys(services)) {
		slices.Sort(services[flags])
		d.refuseUnlessForced(
			fmt.Sprintf("Compose started %s from other files than this command reads by default",
				strings.Join(slices.Compact(services[flags]), ", ")),
			fmt.Sprintf("Name those files beside your other flags, now and in later deployments:\n    %s%s %s",
				command, flags, humanize.ShellWord(d.Stack)))
	}
}

// matchingFlags returns the flags that replace the default files with a container's, or "" if they are the same.
func (f Facts) matchingFlags(projectDir string, used *api.ComposeDetails) string {
	root := projectDir // from another machine, only the names within the project can be compared
	if pathname.Within(projectDir, f.Dir) {
		root = f.Dir
	}
	in, files, envFiles := f.Input, relativeTo(root, used.Files), relativeTo(root, used.EnvFiles)
	hasOtherFiles := in.AreDefault && len(files) > 0 && !slices.Equal(relativeTo(f.Dir, in.Files), files)
	hasOtherEnv := len(in.EnvFiles) == 0 && len(envFiles) > 0 && !slices.Equal(envFiles, []string{".env"})
	switch {
	case hasOtherFiles && hasOtherEnv:
		return repeatFlag("-c", files) + repeatFlag("--env-file", envFiles)
	case hasOtherFiles:
		return repeatFlag("-c", files) + repeatFlag("--env-file", in.EnvFiles)
	case hasOtherEnv && in.AreDefault:
		return repeatFlag("--env-file", envFiles)
	case hasOtherEnv: // with -c, the working directory need not be the project's
		return repeatFlag("-c", in.Files) + repeatFlag("--env-file", used.EnvFiles)
	}
	return ""
}

// relativeTo shortens the names of the files in a directory. Compose 1 records them that way.
func relativeTo(dir string, files []string) (names []string) {
	for _, file := range files {
		if file != "" {
			names = append(names, strings.TrimPrefix(path.Clean(file), strings.TrimSuffix(dir, "/")+"/"))
		}
	}
	return names
}

func repeatFlag(flag string, values []string) (flags string) {
	for _, value := range values {
		flags += " " + flag + " " + humanize.ShellWord(value)
	}
	return flags
}
