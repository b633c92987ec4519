package codec

import "fmt"

// VersionError means that another version of miniswarm has written the data. The data is not damaged.
type VersionError struct{ err error }

// VersionErrorf returns a [VersionError]. Its text must say what to do.
func VersionErrorf(format string, args ...any) error {
	return &VersionError{fmt.Errorf(format, args...)}
}

func (e *VersionError) Error() string { return e.err.Error() }
func (e *VersionError) Unwrap() error { return e.err }
