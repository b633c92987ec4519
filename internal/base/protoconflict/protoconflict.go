// Package protoconflict lets two versions of the same Protocol Buffers messages be linked into one program.
//
// Docker's command line imports swarmkit, which registers an old copy of raft's messages. Our store registers the
// current ones under the same names. The Protocol Buffers library ends the process at such a conflict, unless the
// environment variable GOLANG_PROTOBUF_REGISTRATION_CONFLICT tells it to ignore the second registration. That is safe
// here, because nothing looks these messages up by name.
//
// Importing this package sets the variable before the conflict happens: Go initializes packages in the order of their
// import paths, as soon as their own imports are initialized. This package imports only "os", and its path sorts before
// swarmkit's. Call [Unset] first in main, so that child processes do not inherit the variable.
package protoconflict

import "os"

const variable = "GOLANG_PROTOBUF_REGISTRATION_CONFLICT"

var set = setIgnore()

func setIgnore() bool {
	return os.Getenv(variable) == "" && os.Setenv(variable, "ignore") == nil
}

// Unset removes the variable again if this package set it.
func Unset() error {
	if !set {
		return nil
	}
	return os.Unsetenv(variable)
}
