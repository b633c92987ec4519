// Package advice adds a hint to an error: what the user can do about it.
//
// The error comes first, on a line of its own and worded as Go errors are. The advice follows in full sentences.
package advice

import (
	"errors"
	"fmt"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Add returns err with advice on the next line, or nil if err is nil. The result wraps err.
func Add(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w\n%s", err, fmt.Sprintf(format, args...))
}

// ReportBug ends the errors that no user can cause.
const ReportBug = "this is a bug in miniswarm, please report it"

// ProvideImage says what to do if a running replica's image is not available to another node.
const ProvideImage = "renew an expired login with 'docker login' and 'miniswarm service update --with-registry-auth " +
	"SERVICE'; if the image is gone, store it under a new name: run 'docker tag IMAGE NAME' and " +
	"'miniswarm image push NAME' where it still is (on a worker, with --host ssh://MANAGER), and then " +
	"'miniswarm service update --image NAME SERVICE'"

// PushImage says what to do if an image was built or loaded on one machine.
const PushImage = "To give all nodes a local image, run 'miniswarm image push IMAGE' where it is, and then " +
	"'miniswarm service update --image IMAGE SERVICE', or deploy the stack again."

// FailedRead returns the error of a request that changes nothing, and so leaves no change to check.
func FailedRead(err error) error {
	if !ManagersTimedOut(err) {
		return err
	}
	text, cause := "the managers did not answer in time", apierror.ManagersTimeout.Value(err, 1)
	if cause != "" {
		text += " (" + cause + ")"
	}
	return apierror.ManagersTimeout.Mark(errors.New(text), cause)
}

// Doctor adds a next step to err if the managers have timed out.
func Doctor(err error) error {
	if ManagersTimedOut(err) {
		return Add(err, "Run 'miniswarm doctor', then try again.")
	}
	return err
}

// ManagersTimedOut reports whether the daemon has given up waiting for the managers.
func ManagersTimedOut(err error) bool {
	return apierror.ManagersTimeout.Caused(err)
}

// OutOfSequence reports whether the daemon has refused an update because its object has a newer version.
func OutOfSequence(err error) bool {
	return apierror.OutOfSequence.Caused(err)
}
