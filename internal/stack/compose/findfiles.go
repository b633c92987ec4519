package compose

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The default names of Compose files and override files, in the order in which Docker Compose looks for them.
var (
	usualFiles     = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	usualOverrides = []string{
		"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml",
	}
)

// ErrNoFile is the error of [FindFiles] outside a project.
var ErrNoFile = errors.New("no Compose file given, and this directory has no compose.yaml or docker-compose.yml: " +
	"use --compose-file FILE, or --compose-file - for standard input")

// FindFiles returns the files that Docker Compose would read in opts.Dir: those of the variable COMPOSE_FILE, or else
// one with a usual name and its override. Their names are relative to that directory. It looks in no other.
func FindFiles(opts Options) ([]string, error) {
	s := newStack(opts)
	if err := s.readVariables(); err != nil {
		return nil, err
	}
	if list := s.env["COMPOSE_FILE"]; list != "" {
		return strings.Split(list, cmp.Or(s.env["COMPOSE_PATH_SEPARATOR"], string(os.PathListSeparator))), nil
	}
	exists := func(name string) bool {
		_, err := os.Lstat(filepath.Join(opts.Dir, name))
		return err == nil
	}
	i := slices.IndexFunc(usualFiles, exists)
	if i < 0 {
		return nil, ErrNoFile
	}
	if j := slices.IndexFunc(usualOverrides, exists); j >= 0 {
		return []string{usualFiles[i], usualOverrides[j]}, nil
	}
	return []string{usualFiles[i]}, nil
}

// InputOf returns the names of a stack's files, and whether [FindFiles] has chosen the Compose files. Those are
// named from the project's directory.
func InputOf(s *Stack) (files, envFiles []string, areDefault bool) {
	for _, f := range s.opts.Files {
		if relative, err := filepath.Rel(filepath.Dir(s.opts.Files[0].Name), f.Name); err == nil && s.opts.NameAfterDir {
			f.Name = relative
		}
		files = append(files, filepath.ToSlash(f.Name))
	}
	return files, s.opts.EnvFiles, s.opts.NameAfterDir
}
