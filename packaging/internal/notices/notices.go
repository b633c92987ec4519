// Package notices collects the licenses of what a program contains.
package notices

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const noticesHeader = `The miniswarm program contains the Go modules below. These are their licenses and notices.
It also contains Go's standard library, which has the license and patent grant of golang.org/x/sys.
`

var noticeName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying|notice|patents)([-_.].*)?$`)

// Of returns the licenses and notices of the modules that are linked into a program of the module in the folder root.
func Of(root, program, system, arch string) ([]byte, error) {
	const format = "{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}\t{{.Dir}}\t{{$.Dir}}{{end}}{{end}}"
	cmd := exec.Command("go", "-C", root, "list", "-deps", "-f", format, program)
	cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the program's modules: %w", err)
	}
	files := map[string]string{} // paths by title
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(fields) != 3 {
			continue
		}
		module, dir, pkg := fields[0], fields[1], fields[2]
		paths, err := noticeFiles(dir, pkg)
		if err != nil {
			return nil, err
		}
		if len(paths) == 0 {
			return nil, fmt.Errorf("module %s has no license file, so it must not be shipped", module)
		}
		for _, path := range paths {
			files[module+strings.TrimPrefix(path, dir)] = path
		}
	}
	notices := []byte(noticesHeader)
	for _, title := range slices.Sorted(maps.Keys(files)) {
		text, err := os.ReadFile(files[title])
		if err != nil {
			return nil, err
		}
		notices = fmt.Appendf(notices, "\n==> %s <==\n\n%s\n", title, bytes.TrimRight(text, "\r\n"))
	}
	return notices, nil
}

// noticeFiles returns the licenses and notices in a package's directory and above it, up to the root of its module.
func noticeFiles(root, pkg string) (paths []string, err error) {
	for dir := pkg; strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !e.IsDir() && noticeName.MatchString(e.Name()) && filepath.Ext(e.Name()) != ".go" {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
	}
	return paths, nil
}
