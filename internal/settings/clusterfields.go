package settings

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// This file writes cluster settings into the cluster's object. A [Setting] is stored in a field of Docker's types if
// Docker has one for it, and otherwise as a label. table.go lists the settings.

// Set stores the value of a setting of the cluster, in its field or its label.
func (s *Setting) Set(c *swarm.ClusterInfo, value string) error {
	if s.Field == nil {
		if c.Spec.Labels == nil {
			c.Spec.Labels = map[string]string{}
		}
		c.Spec.Labels[s.Label] = value
		return nil
	}
	var err error
	switch field := s.Field(c).(type) {
	case *bool:
		*field, err = strconv.ParseBool(value)
	case *time.Duration:
		*field, err = time.ParseDuration(value)
	case *[]string:
		*field = strings.Split(value, ",")
	case *uint32:
		var n uint64
		n, err = strconv.ParseUint(value, 10, 32)
		*field = uint32(n)
	case *uint64:
		*field, err = strconv.ParseUint(value, 10, 64)
	case **uint64:
		*field = new(uint64)
		**field, err = strconv.ParseUint(value, 10, 64)
	case **int64:
		*field = new(int64)
		**field, err = strconv.ParseInt(value, 10, 64)
	default:
		return fmt.Errorf("the setting %s has a field of type %T; this is a bug in miniswarm, please report it",
			s.Name, field)
	}
	if err != nil {
		return fmt.Errorf("invalid --%s %s: %s", s.Name, value, s.Limit)
	}
	return nil
}

// FillDefaults gives the fields that are zero their defaults. Labels stay out, so that a later default applies to them.
func FillDefaults(c *swarm.ClusterInfo) error {
	for _, s := range table {
		if s.Field == nil || s.Default == "" {
			continue
		}
		if v := reflect.ValueOf(s.Field(c)).Elem(); v.IsZero() || v.Kind() == reflect.Slice && v.Len() == 0 {
			if err := s.Set(c, s.Default); err != nil {
				return err
			}
		}
	}
	return nil
}
