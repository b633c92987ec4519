package advice

import (
	"errors"
	"regexp"
	"strings"
)

// managersTimeout matches the daemon's error and its cause, without the advice, which is about changes.
var managersTimeout = regexp.MustCompile(`the managers did not answer in time( \(.*\))?`)

// FailedRead returns the error of a request that changes nothing, and so leaves no change to check.
func FailedRead(err error) error {
	if ManagersTimedOut(err) {
		return errors.New(managersTimeout.FindString(err.Error()))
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
	return err != nil && managersTimeout.MatchString(err.Error())
}

// OutOfSequence reports whether the daemon has refused an update because its object has a newer version.
func OutOfSequence(err error) bool {
	return err != nil && strings.Contains(err.Error(), "update out of sequence")
}
