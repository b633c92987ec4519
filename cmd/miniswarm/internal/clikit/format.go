package clikit

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/docker/cli/templates"
)

// PrintFormatted prints v as JSON or with one of Docker's templates, as --format asks.
func PrintFormatted(w io.Writer, format string, v any) error {
	if format == "json" || format == "{{json .}}" {
		return json.NewEncoder(w).Encode(v)
	}
	t, err := templates.Parse(format)
	if err != nil {
		return fmt.Errorf("invalid --format: %w", err)
	}
	if err := t.Execute(w, v); err != nil {
		return fmt.Errorf("invalid --format: %w; --format json shows the fields", err)
	}
	_, err = fmt.Fprintln(w)
	return err
}

// Choose returns yes if b is true, and otherwise no.
func Choose[T any](b bool, yes, no T) T {
	if b {
		return yes
	}
	return no
}
