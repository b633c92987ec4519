package engineapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// readFilters reads the filters parameter of a list, and refuses keys that the list does not know.
func readFilters(r *http.Request, accepted ...string) (filters.Args, error) {
	args, err := filters.FromJSON(r.URL.Query().Get("filters"))
	if err != nil {
		return args, apierror.BadRequest("%v", err)
	}
	known := make(map[string]bool, len(accepted))
	for _, k := range accepted {
		known[k] = true
	}
	if err := args.Validate(known); err != nil {
		return args, apierror.BadRequest("%v", err)
	}
	return args, nil
}

// matchesPrefix reports whether text begins with a value of the filter. Without such a filter it returns true.
func matchesPrefix(args filters.Args, key, text string) bool {
	values := args.Get(key)
	return len(values) == 0 || slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(text, v) })
}

// matchesLabels reports whether labels has every label that the filter asks for: "name" or "name=value".
func matchesLabels(args filters.Args, key string, labels map[string]string) bool {
	for _, want := range args.Get(key) {
		name, value, _ := strings.Cut(want, "=")
		have, ok := labels[name]
		if !ok || value != "" && have != value {
			return false
		}
	}
	return true
}

// matchesWord reports whether word is a value of the filter. Case and empty values are ignored. Without a value it
// returns true.
func matchesWord(args filters.Args, key, word string) bool {
	values := slices.DeleteFunc(args.Get(key), func(v string) bool { return v == "" })
	return len(values) == 0 || slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, word) })
}
