// Package advice adds to an error what the reader can do about it.
//
// The error comes first, on a line of its own and worded as Go errors are. The advice follows in full sentences.
package advice

import "fmt"

// Add returns err with advice on the next line, or nil if err is nil. The result wraps err.
func Add(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w\n%s", err, fmt.Sprintf(format, args...))
}

// ReportBug ends the errors that no user can cause.
const ReportBug = "this is a bug in miniswarm, please report it"
