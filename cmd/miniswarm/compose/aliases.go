// Package compose reads Compose files as Docker Compose does, and converts them into the specifications of a stack.
//
//	stack, err := compose.Load(compose.Options{Files: files, Dir: dir, Environment: env})
//	specs, err := stack.Specs("shop")
//
// It has only the names for outside programs. Package internal/stack/compose has the code, and describes each of them.
package compose

import "github.com/miniswarm/miniswarm/internal/stack/compose"

// The types of a stack, its files and their keys.
type (
	Condition  = compose.Condition
	Dependency = compose.Dependency
	File       = compose.File
	FileError  = compose.FileError
	Key        = compose.Key
	Note       = compose.Note
	Options    = compose.Options
	Specs      = compose.Specs
	Stack      = compose.Stack
	Support    = compose.Support

	// Deprecated: use Support.
	Fate = Support
	// Deprecated: use FileError.
	Mistake = FileError
)

// The conditions of depends_on, the kinds of support, and the labels of a stack's objects.
const (
	Started, Healthy, Completed       = compose.Started, compose.Healthy, compose.Completed
	Honoured, Added, Ignored, Refused = compose.Honoured, compose.Added, compose.Ignored, compose.Refused
	LabelImage, LabelStack            = compose.LabelImage, compose.LabelStack
)

// Keys says how the keys of Compose files are supported.
var Keys = compose.Keys

// Load reads the files of a stack.
func Load(opts Options) (*Stack, error) { return compose.Load(opts) }
