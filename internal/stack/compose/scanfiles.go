package compose

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	model "github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file is the first step of loading a stack. The compose-go library merges Compose files but reports no line
// numbers, so a scan first visits every file, following include and extends. It validates the keys, records their
// locations (scankeys.go), and counts the expanded size against a budget.

// document is a YAML document of a Compose file.
type document struct {
	stack    *Stack
	name     string // of the file, in messages
	root     *yaml.Node
	services map[string]entry
	dir      string // for relative paths
	env      map[string]string
	changed  bool            // root differs from the file
	cost     *inputfile.Size // of including the file, once that has been done

	isScanned, isIncluding bool
	extending              []*yaml.Node // the services whose key extends is being followed
}

// parseFile adds the documents of a file to the stack.
func (s *Stack) parseFile(f File, dir string, env map[string]string) (docs []*document, err error) {
	roots, err := s.parse(f)
	hasEmpty := slices.ContainsFunc(roots, isNull) // compose-go refuses an empty document
	for _, root := range slices.DeleteFunc(roots, isNull) {
		d := &document{stack: s, name: f.Name, root: root, dir: dir, env: env, changed: hasEmpty}
		d.services = make(map[string]entry)
		for _, e := range entries(get(root, "services")) {
			d.services[e.key] = e
			err = cmp.Or(err, d.expandShortForms(e))
		}
		if docs = append(docs, d); len(docs) == 2 {
			s.note(place{file: f.Name, line: root.Line, path: "second document"},
				differs("miniswarm merges all YAML documents (separated by ---) in this file",
					"docker stack deploy would read only the first"))
		}
	}
	s.documents = append(s.documents, docs...)
	return docs, err
}

// scanFiles scans the files of the options and the files that they name, and returns the input of compose-go.
func (s *Stack) scanFiles() (files []model.ConfigFile, err error) {
	docs := make([][]*document, len(s.opts.Files))
	for i, f := range s.opts.Files {
		if docs[i], err = s.parseFile(f, s.opts.Dir, s.env); err != nil {
			return nil, err
		}
	}
	s.chooseName()
	for _, d := range slices.Concat(docs...) {
		if err := d.scanAll(); err != nil {
			return nil, err
		}
	}
	isChanged := func(d *document) bool { return d.changed }
	if named := s.documents[len(slices.Concat(docs...)):]; s.copies.needed || slices.ContainsFunc(named, isChanged) {
		if err := s.copies.write(); err != nil {
			return nil, fmt.Errorf("cannot write temporary copies of the included and extended files: %w; "+
				"set TMPDIR to a writable directory with free space", err)
		}
	}
	for i, f := range s.opts.Files {
		if slices.ContainsFunc(docs[i], isChanged) {
			if f.Text, err = encodeDocuments(docs[i]); err != nil {
				return nil, &FileError{File: f.Name, Text: err.Error()}
			}
		}
		files = append(files, model.ConfigFile{Filename: f.Name, Content: f.Text})
	}
	return files, nil
}

func encodeDocuments(docs []*document) ([]byte, error) {
	return encode(each(docs, func(d *document) *yaml.Node { return d.root })...)
}

// redirect says what a value becomes if compose-go has to read copies of the files.
func (d *document) redirect(n *yaml.Node, to func(*copies) any) {
	c := &d.stack.copies
	c.redirects = append(c.redirects, func() { *n, d.changed = *d.stack.toNode(to(c)), true })
}

// scanAll scans the included files and then the document itself, which overrides them.
func (d *document) scanAll() error {
	if d.isScanned {
		return nil
	}
	d.isScanned, d.isIncluding = true, true
	include := get(d.root, "include")
	own := entry{key: "include", line: include.Line, value: include}
	if err := d.scan(own, composeSchema().Properties["include"], []string{"include"}, "include"); err != nil {
		return err
	}
	type origin struct{ item, file string }
	declaredBy := make(map[string]origin) // by service
	var overlaps []string
	for _, item := range entries(include) {
		before := len(d.stack.documents)
		if err := d.scanIncluded(item); err != nil {
			return err
		}
		for _, included := range d.stack.documents[before:] {
			if !included.isScanned { // just extended
				continue
			}
			for _, name := range sortedKeys(included.services) {
				if earlier, ok := declaredBy[name]; ok && earlier.item != item.key {
					overlaps = append(overlaps, name+" in "+earlier.file+" and "+included.name)
				}
				declaredBy[name] = origin{item.key, included.name}
			}
		}
	}
	if len(overlaps) > 0 { // compose-go lets the earlier item win
		slices.Reverse(include.Content)
		d.changed = true
		d.stack.note(place{file: d.name, line: include.Line, path: "include"},
			"several included files declare the same service ("+strings.Join(overlaps, ", ")+"); "+
				"the later file wins, whereas Docker Compose prefers the earlier one")
	}
	d.isIncluding = false
	return d.scan(entry{line: d.root.Line, value: d.root}, composeSchema(), nil, "")
}

// scanIncluded scans the files of an item of include, with the directory and the variables that compose-go will use.
func (d *document) scanIncluded(item entry) error {
	at, files := place{file: d.name, line: item.line, path: "include." + item.key}, items(item.value)
	if item.value.Kind == yaml.MappingNode {
		files = items(get(item.value, "path"))
	}
	if len(files) == 0 {
		return at.error("the key path is missing: it names the file to include")
	}
	dir, origin := filepath.Dir(d.path(files[0].value)), "the directory of the first file under path"
	if n := get(item.value, "project_directory"); !isNull(n) {
		dir, origin = d.path(n), "the project_directory"
	}
	var envFiles []string
	for _, e := range items(get(item.value, "env_file")) {
		envFiles = append(envFiles, d.path(e.value))
	}
	vars, err := d.stack.projectVariables(dir, envFiles, d.env)
	if err != nil {
		return withPlace(err, at)
	}
	readsTheSame := func() bool {
		other, err := dotenv.GetEnvFromFile(d.env, orDotEnv(dir, envFiles))
		return err == nil && maps.Equal(other, vars)
	}
	if d.stack.dotEnvErr != nil || !readsTheSame() { // what follows an error has not been counted
		d.stack.copies.needed = true
	}
	env := model.Mapping(d.env).Clone().Merge(vars)
	var opened []copiedFile
	d.redirect(item.value, func(c *copies) any {
		dir, _ := filepath.Abs(dir) // the files in it have been read
		envFile := c.add(copiedFile{vars: vars})
		return map[string]any{"path": each(opened, c.add), "project_directory": dir, "env_file": envFile}
	})
	for _, file := range files {
		docs, err := d.include(at, d.path(file.value), dir, env)
		if err != nil {
			return err
		}
		if filepath.Dir(d.path(file.value)) != filepath.Clean(dir) {
			d.stack.note(at, "relative paths in "+shortPath(d.path(file.value))+" start from the directory "+
				shortPath(dir)+" ("+origin+"), not from that file's own; "+needsNoAction+" if you expect that")
		}
		opened = append(opened, copiedFile{docs: docs})
	}
	return nil
}

// include scans a file. A file that is included again is not scanned again, but counted, because compose-go reads it.
func (d *document) include(at place, path, dir string, env map[string]string) (docs []*document, _ error) {
	cost, err := d.stack.budget.Cost(func() (err error) {
		if docs, err = d.open(path, dir, env); err != nil {
			return withPlace(err, at)
		}
		for _, included := range docs {
			if included.isIncluding {
				return at.error("the files include each other in a cycle: remove one include")
			}
			if err := included.scanAll(); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if docs[0].cost != nil {
		return docs, d.stack.count(at, *docs[0].cost)
	}
	cost.Files = max(cost.Files, 1) // extends may have opened it
	docs[0].cost = &cost
	return docs, nil
}

// scanExtended scans the service that a service extends, under the path of the extending service.
func (d *document) scanExtended(service *yaml.Node, r *rule, path []string) (err error) {
	extends := get(service, "extends")
	if isNull(extends) {
		return nil
	}
	at := place{file: d.name, line: extends.Line, path: strings.Join(path, ".") + ".extends"}
	if slices.Contains(d.extending, service) {
		return at.error("the services extend each other in a cycle: remove one extends")
	}
	if len(d.extending) == maxExtends {
		return at.error(fmt.Sprintf("more than %d services extend each other in a chain: shorten it", maxExtends))
	}
	d.extending = append(d.extending, service)
	defer func() { d.extending = d.extending[:len(d.extending)-1] }()
	name := cmp.Or(d.text(extends), d.text(get(extends, "service")))
	if name == "" {
		return at.error("the key service is missing: it names the service to extend")
	}
	docs, found := []*document{d}, !isNull(get(d.root, "include")) && d.stack.places["services."+name] != nil
	if file := get(extends, "file"); !isNull(file) {
		if docs, err = d.open(d.path(file), filepath.Dir(d.path(file)), d.env); err != nil {
			return withPlace(err, at)
		}
		found = false
		d.redirect(file, func(c *copies) any { return c.add(copiedFile{docs: docs}) })
	}
	for _, doc := range docs {
		if base, ok := doc.services[name]; ok && err == nil {
			if err := d.stack.budget.AddNode(base.value); err != nil {
				return at.error(inFile(doc.name, err).Text)
			}
			found, err = true, doc.scan(base, r, path, "services.*")
		}
	}
	if !found {
		return at.error(fmt.Sprintf("there is no service %s in %s", name, docs[0].name))
	}
	return err
}

// open returns the documents of a file that this one names.
func (d *document) open(path, dir string, env map[string]string) ([]*document, error) {
	s, key := d.stack, [2]string{path, dir}
	if s.opened[key] != nil {
		return s.opened[key], nil
	}
	text, err := inputfile.ReadFile(path)
	if err == nil {
		s.opened[key], err = s.parseFile(File{Name: shortPath(path), Text: text}, dir, env)
	}
	return s.opened[key], err
}

// path returns the file or directory that a value names.
func (d *document) path(n *yaml.Node) string {
	if path := d.text(n); filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(d.dir, d.text(n))
}

// shortPath returns a path below the working directory as a relative one.
func shortPath(path string) string {
	if dir, err := os.Getwd(); err == nil {
		return strings.TrimPrefix(path, dir+string(filepath.Separator))
	}
	return path
}
