package httpapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Flag reads a boolean query parameter in Docker's lenient way: every value is true except "", 0, no, false and none.
func Flag(r *http.Request, name string) bool {
	v := strings.ToLower(strings.TrimSpace(r.URL.Query().Get(name)))
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, v)
}

// Bool reads a boolean query parameter in Docker's strict way: other words than Go's are errors. The default is false.
func Bool(r *http.Request, name string) (bool, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return false, nil
	}
	b, err := strconv.ParseBool(v)
	if err != nil {
		return false, apierror.BadRequest("invalid value for %s: %s: %v", name, v, err)
	}
	return b, nil
}

// Version reads the version of the object on which an update is based.
func Version(r *http.Request, object string) (uint64, error) {
	raw := r.URL.Query().Get("version")
	v, err := strconv.ParseUint(raw, 10, 64)
	if err != nil {
		return 0, apierror.BadRequest("invalid %s version '%s': %v", object, raw, err)
	}
	return v, nil
}
