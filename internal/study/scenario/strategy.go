package scenario

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/scheduler"
)

// LoadStrategy returns the options that play a scenario with a strategy: a built-in one, or the script in a file. A
// name with a dot or a slash is a file, relative to dir. Without a dir there can be no files.
func LoadStrategy(name, dir string) (opts RunOptions, err error) {
	if !strings.ContainsAny(name, `./\`) {
		if opts.Strategy, err = scheduler.ParseStrategy(name); err != nil {
			return opts, fmt.Errorf("%w; or name a script, such as mine.star", err)
		}
		return opts, nil
	}
	if dir == "" {
		return opts, fmt.Errorf("cannot read %s: this scenario cannot use files", name)
	}
	path := name
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	source, err := inputfile.ReadFile(path)
	if err != nil {
		return opts, fmt.Errorf("cannot read the strategy: %w", err)
	}
	opts.Script, err = strategy.Compile(name, source)
	return opts, err
}

// Use makes the strategy of opts the scenario's own, if opts has one.
func (s *Scenario) Use(opts RunOptions) {
	if opts.Strategy != "" || opts.Script != nil {
		s.Strategy, s.Script = string(opts.Strategy), opts.Script
	}
}
