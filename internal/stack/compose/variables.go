package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	model "github.com/compose-spec/compose-go/v2/types"
	dockertemplate "github.com/docker/cli/cli/compose/template"
	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file implements variable interpolation and the env file syntax, for both .env and env_file.

const (
	projectName     = "COMPOSE_PROJECT_NAME"
	invalidVariable = "invalid variable: write ${NAME} or ${NAME:-default}, or $$ for a dollar sign"
	setRawFormat    = "add format: raw to this file's env_file entry in the Compose file"
)

// readVariables joins the environment with the files of variables.
func (s *Stack) readVariables() (err error) {
	if s.env, err = s.projectVariables(s.opts.Dir, s.opts.EnvFiles, s.opts.Environment); err != nil {
		return err
	}
	if s.dotEnvErr != nil { // the option does not skip the .env of an included project
		s.dotEnvErr = fmt.Errorf("%w\nFix that file, or skip it with --env-file %s", s.dotEnvErr, os.DevNull)
	}
	for name := range s.env {
		_, isSet := s.opts.Environment[name]
		s.fromDotEnv[name] = !isSet && len(s.opts.EnvFiles) == 0
	}
	maps.Copy(s.env, s.opts.Environment)
	if s.opts.Profiles == nil {
		s.opts.Profiles = strings.Fields(strings.ReplaceAll(s.env["COMPOSE_PROFILES"], ",", " "))
	}
	return nil
}

// checkDotEnv returns the error of the file .env, if the stack could depend on it. It may belong to another program.
func (s *Stack) checkDotEnv() error {
	hasProfiles := s.hasText["services.*.profiles"] || s.hasText["services.*.profiles.[]"]
	if s.dotEnvErr == nil || !s.lacksVariable && !hasProfiles {
		return nil
	}
	return s.dotEnvErr
}

// orDotEnv returns files, or without files the file .env in dir, if it exists.
func orDotEnv(dir string, files []string) []string {
	if info, err := os.Stat(filepath.Join(dir, ".env")); len(files) == 0 && err == nil && !info.IsDir() {
		return []string{filepath.Join(dir, ".env")}
	}
	return files
}

// projectVariables returns the variables of files or of the file .env. It leaves an error of .env to checkDotEnv.
func (s *Stack) projectVariables(dir string, files []string, env model.Mapping) (model.Mapping, error) {
	vars := make(map[string]string)
	for _, path := range orDotEnv(dir, files) {
		if _, err := s.readEnvFile(path, "", vars, env.Resolve); err != nil && (len(files) > 0 || s.isTooLarge) {
			return nil, err
		} else if err != nil {
			s.dotEnvErr = cmp.Or(s.dotEnvErr, err)
			clear(vars)
		}
	}
	return vars, nil
}

// chooseName sets the name of the stack and the variable COMPOSE_PROJECT_NAME.
func (s *Stack) chooseName() {
	var inFiles place
	for _, d := range s.documents {
		if n := get(d.root, "name"); !isNull(n) {
			inFiles = place{file: d.name, line: n.Line, path: "name", value: d.text(n)}
		}
	}
	s.Project = loader.NormalizeProjectName(cmp.Or(s.env[projectName], inFiles.value, filepath.Base(s.opts.Dir)))
	// In Compose the variable wins. That would deploy a stack of an earlier release a second time, with empty volumes.
	s.Name = cmp.Or(s.opts.Name, inFiles.value, s.env[projectName])
	if s.hasDirName = s.Name == "" && s.opts.NameAfterDir; s.hasDirName {
		s.Name = loader.NormalizeProjectName(filepath.Base(s.opts.Dir))
	}
	if other := s.env[projectName]; s.opts.Name == "" && other != "" && other != s.Name {
		s.note(inFiles, "the stack is named "+s.Name+", although "+projectName+" is "+other+
			"; a stack name on the command line overrides both")
	}
	// A value that the user has given stays: the names of volumes may depend on it.
	if s.namesProject = s.env[projectName] == ""; s.namesProject || s.fromDotEnv[projectName] {
		s.env[projectName] = cmp.Or(s.Name, loader.NormalizeProjectName(filepath.Base(s.opts.Dir)))
	}
}

// IsNamedAfterDir reports whether a stack has its directory's name for lack of another.
func IsNamedAfterDir(s *Stack) bool { return s.hasDirName }

// substitute replaces the variables of a text.
func (s *Stack) substitute(budget *inputfile.Budget, text string, lookup template.Mapping) (string, error) {
	if s.opts.SkipInterpolation || !strings.Contains(text, "$") {
		return text, nil
	}
	m := meter{budget: budget}
	replaced, err := template.Substitute(text, func(name string) (string, bool) {
		if m.err != nil {
			return "", true
		}
		value, ok := lookup(name)
		if name == projectName && s.env[name] != "" { // compose-go has it in lower case
			value, ok = s.env[name], true
		}
		return m.pass(name, value), ok
	})
	return replaced, cmp.Or(m.err, err)
}

// text returns a single value with its variables replaced.
func (d *document) text(n *yaml.Node) string {
	// The scan of the value reports an error.
	text, _ := d.stack.substitute(&d.stack.budget, n.Value, model.Mapping(d.env).Resolve)
	return text
}

// interpolate returns the value of a place with its variables replaced, and adds the notes about them.
func (d *document) interpolate(at place) (string, error) {
	s, unset := d.stack, make(map[string]bool)
	value, err := s.substitute(&s.budget, at.raw, func(name string) (string, bool) {
		d.noteOrigin(at, name)
		value, ok := d.env[name]
		unset[name] = !ok
		return value, ok
	})
	if _, ok := errors.AsType[*template.InvalidTemplateError](err); ok {
		return "", at.error(invalidVariable)
	} else if err != nil {
		return "", at.error(err.Error())
	}
	if value != at.raw {
		s.noteUnset(at, unset)
		if other, err := dockertemplate.Substitute(at.raw, model.Mapping(d.env).Resolve); err == nil && other != value {
			s.noteOnce(at, "has variables nested in ${...}, which docker stack deploy reads differently; "+
				"'miniswarm stack config' shows the value that miniswarm uses")
		}
	}
	return value, nil
}

// noteOrigin names a variable that docker stack deploy or an earlier release does not have.
func (d *document) noteOrigin(at place, name string) {
	s := d.stack
	_, isSet := d.env[name]
	switch _, inMain := s.env[name]; {
	case !isSet:
		s.lacksVariable = true
	case !inMain:
		s.noteUnless(Note{File: at.file, Text: "included variable"}, at,
			name+" is taken from the included project's .env or env_file; older versions of miniswarm "+
				"left it unset, so if one of them last deployed the stack, check the new value with "+
				"'miniswarm stack config'")
	case name == projectName && s.namesProject:
		s.noteOnce(at, differs("the variable "+projectName+" is replaced with "+s.env[name],
			"docker stack deploy would leave it unset"))
	case s.fromDotEnv[name]:
		s.noteUnless(Note{File: ".env"}, at, differs(name+" is replaced with its value from the file .env",
			"docker stack deploy would not read that file"))
	}
}

func (s *Stack) noteEmpty(at place, name string) {
	if s.opts.Environment[name] != "" {
		s.note(at, name+" is given an empty value here and stays empty; to take the value from your shell, "+
			"as docker stack deploy does, write only the name "+name)
	}
}

// plainVariable matches an escaped dollar sign, or a variable without a default.
var plainVariable = regexp.MustCompile(`\$(?:\$|(\w+)|\{(\w+)\})`)

// noteUnset names the variables of a place that are unset and have no default.
func (s *Stack) noteUnset(at place, unset map[string]bool) {
	for _, m := range plainVariable.FindAllStringSubmatch(at.raw, -1) {
		if name := m[1] + m[2]; unset[name] && !strings.Contains(at.raw, "${"+name+":+") {
			s.noteOnce(at, "the variable "+name+" is not set and is read as empty")
		}
	}
}

// readEnvFile adds the variables of a file to vars. It returns the file's lines as docker stack deploy reads them.
// With an error, it returns them only if the file may have been written for that command.
func (s *Stack) readEnvFile(path, format string, vars map[string]string, lookup dotenv.LookupFn) ([]place, error) {
	data, err := inputfile.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read variables: %w", err)
	}
	file := shortPath(path)
	text, err := inputfile.Text(data)
	if err == nil {
		err = s.budget.AddLines(text)
	}
	if err != nil {
		s.isTooLarge = isLimit(err)
		return nil, inFile(file, err)
	}
	var lines []place
	for i, line := range strings.Split(text, "\n") {
		name, value, ok := strings.Cut(strings.TrimLeft(line, " \t"), "=")
		if !ok && format == "raw" {
			value, ok = lookup(name)
			at := place{file: file, line: i + 1, path: name}
			if err := s.count(at, inputfile.Size{Bytes: len(value)}); err != nil {
				return nil, err
			}
		}
		if ok && !inputfile.IsComment(line) {
			lines = append(lines, place{file: file, line: i + 1, path: name, raw: value})
		}
	}
	if format == "raw" {
		for _, line := range lines {
			vars[line.path] = line.raw
		}
		return lines, nil
	}
	text, isLiteral := s.escapeDeployed(text, lines)
	unset, kept := make(map[string]bool), make(map[string]bool)
	for _, m := range plainVariable.FindAllStringSubmatch(text, -1) {
		// The $word of a password or hash is no variable. Compose would drop it.
		kept[m[1]] = m[1] != strings.ToUpper(m[1])
	}
	for _, m := range bracedVariable.FindAllStringSubmatch(text, -1) {
		delete(kept, m[1])
	}
	m := meter{budget: &s.budget, uses: make(map[string]int)}
	err = dotenv.ParseWithFormat(strings.NewReader(text+"\n"), file, vars, func(name string) (string, bool) {
		value, ok := lookup(name)
		if !ok {
			value, ok = vars[name]
		}
		if !ok {
			if unset[name] = true; kept[name] {
				return "$" + name, true
			}
		}
		return m.pass(name, value), ok
	}, format)
	if m.err != nil {
		s.isTooLarge = true
		return nil, &FileError{File: file, Line: m.line(text), Text: m.err.Error()}
	}
	if cause := errors.Unwrap(err); cause != nil {
		if _, ok := errors.AsType[*template.MissingRequiredError](cause); ok || composeLine.MatchString(text) {
			return nil, envFileError(file, lines, cause)
		}
		return lines, envFileError(file, lines, cause)
	}
	for i, line := range lines {
		if i > 0 { // from here on, the variable of the previous line is set
			delete(unset, strings.TrimSpace(strings.TrimPrefix(lines[i-1].path, "export ")))
		}
		if isLiteral[line.line] {
			continue
		}
		line.raw = plainVariable.ReplaceAllStringFunc(line.raw, func(word string) string {
			if !kept[word[1:]] || !unset[word[1:]] {
				return word
			}
			s.note(line, differs("the value keeps its $ and the word after it, because no variable has that name",
				"Docker Compose would drop both unless the value is in single quotes"))
			return ""
		})
		s.noteUnset(line, unset)
	}
	return lines, err
}

// escapeDeployed escapes the dollar signs of the lines that a service of the stack runs with as they are written.
// Only its author knows whether pa$$word has one dollar sign or two. Quotes, ${...} and comments leave no such doubt.
func (s *Stack) escapeDeployed(text string, lines []place) (_ string, escaped map[int]bool) {
	if s.opts.IsDeployed == nil || s.model == nil { // files that are read before the merge are no env_file
		return text, nil
	}
	all, escaped := strings.Split(text, "\n"), make(map[int]bool)
	for _, p := range lines {
		variable := p.path + "=" + p.raw
		isClear := composeLine.MatchString(variable) || strings.Contains(p.raw, "${") || strings.Contains(p.raw, " #")
		if !isClear && plainVariable.MatchString(p.raw) && s.opts.IsDeployed(s.Name, variable) {
			all[p.line-1], escaped[p.line] = strings.ReplaceAll(variable, "$", "$$"), true
			s.note(p, "the value keeps every $, so that the deployed stack's value does not change; "+
				"put it in single quotes, or $NAME and $$ will be replaced once you edit it")
		}
	}
	return strings.Join(all, "\n"), escaped
}

var (
	bracedVariable = regexp.MustCompile(`\$\{(\w+)`)
	// composeLine matches a line that was written for Compose: it has a quoted value, or a space in or after its name.
	composeLine = regexp.MustCompile(`(?m)^[ \t]*[^#=\s][^=\s]*([ \t]|=["'])`)
)

// readServiceEnvFile reads an env_file. If it has only plain lines, and Compose refuses one or would end a name such as
// Logging:Level at the colon, the file was written for docker stack deploy and is read in that way.
func (s *Stack) readServiceEnvFile(f model.EnvFile, vars map[string]string, lookup dotenv.LookupFn) ([]place, error) {
	before, notes := maps.Clone(vars), len(s.Notes)
	lines, err := s.readEnvFile(f.Path, f.Format, vars, lookup)
	cause, _ := errors.AsType[*FileError](err)
	if i := slices.IndexFunc(lines, func(p place) bool { return strings.Contains(p.path, ":") }); i >= 0 && err == nil {
		cause = lines[i].error("Compose would end the name at the colon")
	}
	if cause == nil || lines == nil || f.Format != "" {
		return lines, err
	}
	at := place{file: cause.File, line: cause.Line, path: cmp.Or(cause.Path, "env_file")}
	if slices.ContainsFunc(lines, func(p place) bool { return composeLine.MatchString(p.path + "=" + p.raw) }) {
		if !strings.Contains(at.path, ": ") {
			text := cause.Text
			if err == nil { // the cause is a colon
				text = "the name ends at the first colon, and the rest of the line becomes the value"
			}
			s.noteOnce(at, text+"; to use names and values exactly as written, "+setRawFormat)
		}
		return lines, err
	}
	clear(vars)
	maps.Copy(vars, before)
	s.Notes = s.Notes[:notes]
	s.noteOnce(at, cause.Text+"; because this line does not fit Compose's format, the whole file is read as plain "+
		"NAME=value lines, with no variables replaced; if you want that, "+setRawFormat+"; if not, change this line")
	return s.readEnvFile(f.Path, "raw", vars, lookup)
}

// envFileError returns an error of a file of variables with its line, and without the value, which may be a password.
func envFileError(file string, lines []place, err error) error {
	e, part := inFile(file, inputfile.WithLine(err)), ""
	if before, _, ok := strings.Cut(e.Text, " in variable name "); ok {
		e.Text = before + " in the name of a variable: write NAME=value"
	} else if value, ok := strings.CutPrefix(e.Text, "unterminated quoted value "); ok {
		e.Text, part = "the closing quote is missing", value
	} else if invalid, ok := errors.AsType[*template.InvalidTemplateError](err); ok {
		e.Text, part = invalidVariable, invalid.Template
	} else if missing, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		part = "${" + missing.Variable
	}
	if i := slices.IndexFunc(lines, func(p place) bool { return part != "" && strings.Contains(p.raw, part) }); i >= 0 {
		return lines[i].error(e.Text)
	}
	return e
}

// resolveEnvironment adds the variables of env_file and the labels of label_file to a service.
func (s *Stack) resolveEnvironment(svc *model.ServiceConfig) error {
	own := svc.Environment.Resolve(model.Mapping(s.env).Resolve)
	vars, labels, given := model.Mapping{}, model.Mapping{}, own.ToMapping()
	lookup := func(name string) (string, bool) {
		if value, ok := s.env[name]; ok {
			return value, true
		}
		s.lacksVariable = true
		return given.Resolve(name)
	}
	for _, f := range svc.EnvFiles {
		lines, err := s.readServiceEnvFile(f, vars, lookup)
		if err != nil && (bool(f.Required) || !errors.Is(err, os.ErrNotExist)) {
			return withPlace(err, s.findWord(filepath.Base(f.Path), "services", svc.Name, "env_file"))
		}
		literal := make(map[string]string)
		for _, line := range lines {
			if literal[line.path] = line.raw; line.raw == "" && own[line.path] == nil {
				s.noteEmpty(line, line.path)
			}
		}
		for _, line := range lines {
			if value, ok := vars[line.path]; ok && value != literal[line.path] {
				s.noteOnce(line, "quotes, comments and variables are interpreted in this file, unlike with "+
					"docker stack deploy; to keep a value as it is written, put it in single quotes")
			}
		}
	}
	for _, path := range svc.LabelFiles {
		at := s.find("services", svc.Name, "label_file")
		switch _, err := s.readEnvFile(path, "", labels, labels.Resolve); {
		case errors.Is(err, os.ErrNotExist):
			s.note(at, "ignored: the file "+shortPath(path)+" does not exist")
		case err != nil:
			return withPlace(err, at)
		default:
			s.noteOnce(at, "takes effect; older versions of miniswarm ignore it, so if one of them last deployed "+
				"this stack, the containers now get these labels; you need not do anything")
		}
	}
	maps.Copy(labels, svc.Labels)
	svc.Environment, svc.Labels = vars.ToMappingWithEquals().OverrideBy(own), model.Labels(labels)
	return nil
}
