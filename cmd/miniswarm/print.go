package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/docker/cli/templates"
)

// printFormatted prints v as JSON or with one of Docker's templates, as --format asks.
func printFormatted(w io.Writer, format string, v any) error {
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

func choose[T any](b bool, yes, no T) T {
	if b {
		return yes
	}
	return no
}
