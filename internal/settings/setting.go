package settings

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Scope is the kind of object that has a setting.
type Scope string

// The scopes. The labels of a service are not those of its containers: a change of the latter replaces the tasks.
const (
	Cluster   Scope = "cluster"
	Node      Scope = "node"
	Service   Scope = "service"
	Container Scope = "container"
)

// Type says how a value is written.
type Type string

// The types. A label has a list with commas; its flag is repeated.
const (
	Text     Type = "text"
	List     Type = "list"
	Choice   Type = "choice"
	Bool     Type = "true or false"
	Duration Type = "duration"
	Int      Type = "number"
	Uint     Type = "number, 0 or more"
	// PEM is the content of the file that the flag names.
	PEM Type = "certificates in PEM"
)

// When says which commands have the flag of a setting.
type When uint8

// The zero When means both the command that creates the object and the one that updates it.
const (
	AtCreation When = iota + 1
	AtUpdate
	// NoFlag is for a label that other flags write, or that is only written by hand.
	NoFlag
)

// Setting defines one option of the cluster, a node, a service or a container: its CLI flag, where its value is stored,
// and how that value is validated. table.go lists all settings.
type Setting struct {
	// Name is the name of the flag.
	Name  string
	Scope Scope
	// Label stores the value, unless Field returns a pointer to a field of Docker's for it.
	Label string
	Field func(*swarm.ClusterInfo) any

	Type    Type
	Choices []string
	// Default is the value of a setting that is not set. An empty value is not set.
	Default string
	Help    string
	// Limit says which values of the type are valid, as advice.
	Limit string
	When  When

	// Invalid replaces the text for a value of the wrong type. It has one %q for the value.
	Invalid string
	// Check replaces the check by type. If its error wraps another one, that one is for users who typed the flag.
	Check func(value string) error
	// FromFlag converts the value of the flag into that of the label, where they differ. An empty result removes it.
	FromFlag func(value string, now time.Time) (string, error)
}

var table []*Setting

func add(s Setting) *Setting {
	table = append(table, &s)
	return &s
}

// Of returns the settings of a scope, sorted by name.
func Of(scope Scope) []*Setting {
	of := slices.DeleteFunc(slices.Clone(table), func(s *Setting) bool { return s.Scope != scope })
	slices.SortFunc(of, func(a, b *Setting) int { return cmp.Compare(a.Name, b.Name) })
	return of
}

// HasFlag reports whether the command that creates, or the one that updates, has a flag for the setting.
func (s *Setting) HasFlag(at When) bool { return s.When == 0 || s.When == at }

// Validate returns an error if value cannot be the value of the setting's label.
func (s *Setting) Validate(value string) error {
	switch {
	case value == "":
		return nil
	case s.Check != nil:
		return s.Check(value)
	case s.fits(value):
		return nil
	case s.Invalid != "":
		return fmt.Errorf(s.Invalid, value)
	}
	return fmt.Errorf("label %s has the invalid value %q: %s", s.Label, value, cmp.Or(s.Limit, "use "+s.Values()))
}

// fits reports whether value has the setting's type.
func (s *Setting) fits(value string) bool {
	var err error
	switch value = strings.TrimSpace(value); s.Type {
	case Choice:
		return slices.Contains(s.Choices, strings.ToLower(value))
	case Bool:
		_, err = strconv.ParseBool(value)
	case Duration:
		_, err = time.ParseDuration(value)
	case Int:
		_, err = strconv.ParseInt(value, 10, 64)
	case Uint:
		_, err = strconv.ParseUint(value, 10, 63)
	}
	return err == nil
}

// ValueOfFlag returns what to store for the value of the setting's flag. An empty result means no label.
func (s *Setting) ValueOfFlag(value string, now time.Time) (string, error) {
	if s.FromFlag != nil {
		return s.FromFlag(value, now)
	}
	if s.Field != nil {
		return value, nil // the daemon checks Docker's fields, in Docker's words
	}
	if err := s.Validate(value); err != nil {
		return "", cmp.Or(errors.Unwrap(err), err)
	}
	if s.Type == Choice {
		value = strings.ToLower(strings.TrimSpace(value))
	}
	return value, nil
}

// Values describes the values of the setting's type, as in "spread or pack".
func (s *Setting) Values() string {
	switch s.Type {
	case Choice:
		last := len(s.Choices) - 1
		return strings.Join(s.Choices[:last], ", ") + " or " + s.Choices[last]
	case Duration, Int, Uint, List:
		return "a " + string(s.Type)
	}
	return string(s.Type)
}

// Text returns the value in labels, a choice in lower case. It returns the default if there is no value of the
// setting's type: the API refuses others. labels may be nil.
// Stored by 0.10: any value for a label that the release did not know.
func (s *Setting) Text(labels map[string]string) string {
	value := strings.TrimSpace(labels[s.Label])
	switch {
	case value == "" || !s.fits(value):
		return s.Default
	case s.Type == Choice:
		return strings.ToLower(value)
	}
	return value
}

// Bool is [Setting.Text] for the type Bool.
func (s *Setting) Bool(labels map[string]string) bool {
	b, _ := strconv.ParseBool(s.Text(labels)) // false for an empty default
	return b
}

// Duration is [Setting.Text] for the type Duration.
func (s *Setting) Duration(labels map[string]string) time.Duration {
	d, _ := time.ParseDuration(s.Text(labels)) // 0 for an empty default
	return d
}

// Int is [Setting.Text] for the types Int and Uint.
func (s *Setting) Int(labels map[string]string) int64 {
	n, _ := strconv.ParseInt(s.Text(labels), 10, 64) // 0 for an empty default
	return n
}
