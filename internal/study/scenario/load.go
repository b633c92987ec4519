package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file handles the key "load" of a scenario file: the simulated traffic of services. A load's level is a number of
// users or a request rate, and its curve is that level over time. [queueing.Load] describes the other parameters.

// Loads has changes to the loads of services, by their names.
type Loads map[string]*LoadChange

// LoadChange sets or changes the load of a service. What it leaves out stays as it was, or has its default.
type LoadChange struct {
	// At most one of these is set. File is a CSV file of seconds and requests, which are multiplied by Times.
	Users *float64 `yaml:"users"`
	Rate  *float64 `yaml:"rate"`
	File  string   `yaml:"file"`
	Times *float64 `yaml:"times"`
	// Over is the time in which the level moves evenly to Users or Rate.
	Over time.Duration `yaml:"over"`

	Think   *time.Duration `yaml:"think"`
	Cost    *time.Duration `yaml:"cost"`
	Wait    *time.Duration `yaml:"wait"`
	Timeout *time.Duration `yaml:"timeout"`
	Cores   *float64       `yaml:"cores"`

	// curve is the content of File.
	curve queueing.Curve
}

// Prepare checks the changes and reads their files, which are relative to dir. Without a dir there can be no files.
func (l Loads) Prepare(dir string) error {
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if err := l[name].prepare(dir); err != nil {
			return fmt.Errorf("the load of %s: %w", name, err)
		}
	}
	return nil
}

func (c *LoadChange) prepare(dir string) error {
	switch {
	case c == nil:
		return errors.New(`it is empty: add a key such as "users: 100" or "rate: 50"`)
	case c.Users != nil && c.Rate != nil, c.File != "" && cmp.Or(c.Users, c.Rate) != nil:
		return errors.New("use only one of users, rate and file")
	case c.Times != nil && c.File == "":
		return errors.New(`"times" multiplies the requests of a CSV file, and there is none`)
	case c.Over > 0 && cmp.Or(c.Users, c.Rate) == nil:
		return errors.New(`"over" needs "users" or "rate"`)
	case c.File == "":
		return nil
	case dir == "":
		return fmt.Errorf(`cannot read %s: this scenario cannot use files; change the "rate" with events instead`, c.File)
	}
	path := c.File
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	data, err := inputfile.ReadFile(path)
	if err != nil {
		return fmt.Errorf("cannot read the CSV file: %w", err)
	}
	text, err := inputfile.Text(data)
	if err == nil {
		c.curve, err = queueing.ParseCSV(text)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	c.curve = c.curve.Times(*cmp.Or(c.Times, new(1.0)))
	return nil
}

// Apply implements [simulate.Event].
func (l Loads) Apply(w *simulate.World) error {
	for _, name := range slices.Sorted(maps.Keys(l)) {
		s, err := FindService(w.Snapshot(), name)
		if err != nil {
			return err
		}
		old, level, had := w.Traffic().Load(s.ID, w.Now())
		c := l[name]
		if !had && c.File == "" && cmp.Or(c.Users, c.Rate) == nil {
			return fmt.Errorf(`%s has no load yet: add "users", "rate" or "file"`, name)
		}
		next := c.Changed(old, level)
		if next.Curve == nil {
			next.Curve = w.Traffic().Rest(s.ID, w.Now())
		}
		if err := w.SetLoad(s, next); err != nil {
			return err
		}
	}
	return nil
}

// Changed returns a load, which has that level now, after the change. It has no curve if the change sets none.
func (c *LoadChange) Changed(l queueing.Load, level float64) queueing.Load {
	l.Think, l.Cost, l.Wait = *cmp.Or(c.Think, &l.Think), *cmp.Or(c.Cost, &l.Cost), *cmp.Or(c.Wait, &l.Wait)
	l.Background = false
	l.Timeout, l.Cores, l.Curve = *cmp.Or(c.Timeout, &l.Timeout), *cmp.Or(c.Cores, &l.Cores), c.curve
	if to := cmp.Or(c.Users, c.Rate); to != nil {
		if l.Users != (c.Users != nil) {
			level = 0
		}
		l.Curve = queueing.Ramp(level, *to, c.Over)
	}
	if l.Curve != nil {
		l.Users = c.Users != nil
	}
	return l
}

// hasLoad reports whether the scenario gives any service a load.
func (s *Scenario) hasLoad() bool {
	return len(s.Load) > 0 || s.Generate != nil && len(s.Generate.Rate) > 0 ||
		slices.ContainsFunc(s.Events, func(e Event) bool { return len(e.Load) > 0 })
}

// scheduleLoad schedules the first loads, and a frame for each moment at which the traffic is looked up: not every
// second has one.
func (s *Scenario) scheduleLoad(w *simulate.World) {
	if len(s.Load) > 0 {
		w.Schedule(w.Now(), s.Load)
	}
	moments := []time.Duration{s.Until}
	for _, q := range s.Questions {
		if q.loadService() != "" {
			moments = append(moments, q.AnswerAt)
		}
	}
	slices.Sort(moments)
	for _, at := range slices.Compact(moments) {
		if at > 0 && s.hasLoad() {
			w.Schedule(w.Now().Add(at), simulate.EventFunc(func(*simulate.World) error { return nil }))
		}
	}
}
