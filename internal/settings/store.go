package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file parses the setting that names the replicated store, such as a database cluster, to which a service belongs.

var (
	storeName = regexp.MustCompile(`^[a-z][a-z0-9_.-]{0,62}$`)
	// switchWords are meant as a switch. As names, they would join unrelated services into one store.
	switchWords = []string{"on", "true", "yes", "auto", "enable", "enabled", "of", "disable", "disabled"}
)

// parseStore returns "" for a word such as "off".
func parseStore(value string) (string, error) {
	if isOff(value) {
		return "", nil
	}
	name := strings.ToLower(strings.TrimSpace(value))
	if !storeName.MatchString(name) || slices.Contains(switchWords, name) {
		return "", fmt.Errorf("%.80q is not a valid store name: give all members one name that starts with a letter, "+
			"such as etcd or shard-1, or use off", value)
	}
	return name, nil
}

// StoreOf returns the value of [Store] in the labels of a service, "" if it is off. isSet is false without the label,
// and for an invalid value that an older version has stored.
func StoreOf(labels map[string]string) (name string, isSet bool) {
	value := Store.Text(labels)
	if value == "" {
		return "", false
	}
	name, err := parseStore(value)
	return name, err == nil
}
