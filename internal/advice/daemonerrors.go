package advice

import (
	"cmp"
	"errors"
	"regexp"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// managersTimeout matches the daemon's error and its cause, without the advice, which is about changes.
var managersTimeout = regexp.MustCompile(`the managers did not answer in time( \(.*\))?`)

// FailedRead returns the error of a request that changes nothing, and so leaves no change to check.
func FailedRead(err error) error {
	if ManagersTimedOut(err) {
		return errors.New(cmp.Or(managersTimeout.FindString(err.Error()), err.Error()))
	}
	return err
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
