package screen

import (
	"io"

	"github.com/docker/cli/cli/command/formatter"
)

// PrintRows prints a row for each item, as Docker's --format says. header has the titles of a table's columns.
func PrintRows[T any, R formatter.SubContext](w io.Writer, format string, header R, items []T, row func(T) R) error {
	out := formatter.Context{Output: w, Format: formatter.Format(format)}
	return out.Write(header, func(write func(formatter.SubContext) error) error {
		for _, item := range items {
			if err := write(row(item)); err != nil {
				return err
			}
		}
		return nil
	})
}
