package takeover

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/shellword"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// Input has the files that the deployment reads: as their flags name them, or else from [Facts.Dir].
type Input struct {
	Files, EnvFiles []string
	// AreDefault is set if no flag has chosen Files. EnvFiles is empty without its flag.
	AreDefault bool
}

// compareInput refuses default files that Compose was told not to read. They often have development settings.
func (d *decider) compareInput(p api.ComposeProject) {
	root := p.Dir // from another machine, only the names within the project can be compared
	if hostdata.IsWithin(p.Dir, d.Dir) {
		root = d.Dir
	}
	files, envFiles := relativeTo(root, p.Files), relativeTo(root, p.EnvFiles)
	matching := d.Input
	var ours, theirs []string
	if own := relativeTo(d.Dir, d.Input.Files); d.Input.AreDefault && len(files) > 0 && !slices.Equal(own, files) {
		ours, theirs = own, files
		matching.Files, matching.AreDefault = files, false
	}
	usedEnvFlag := len(envFiles) > 0 && !slices.Equal(envFiles, []string{".env"})
	if usedEnvFlag && len(d.Input.EnvFiles) == 0 {
		ours, theirs = append(ours, ".env"), slices.Concat(theirs, envFiles)
		matching.EnvFiles = envFiles
	}
	if len(theirs) == 0 {
		return
	}
	flags := repeatFlag("--env-file", matching.EnvFiles)
	if !matching.AreDefault {
		flags = repeatFlag("-c", matching.Files) + flags
	}
	d.refuseUnlessForced(
		fmt.Sprintf("%s was started with %s, but this command reads %s",
			Title(p), strings.Join(theirs, ", "), strings.Join(ours, ", ")),
		fmt.Sprintf("Name Compose's files, now and in later deployments:\n    miniswarm stack deploy --take-over%s %s",
			flags, shellword.Of(d.Stack)))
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
		flags += " " + flag + " " + shellword.Of(value)
	}
	return flags
}
