package dockercli

import (
	"fmt"
	"os"

	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// keepEmptyEntrypoint makes --entrypoint "" of "service create" remove the image's entrypoint, as that of "docker run"
// does. In "service update" it restores the image's, because no other flag can.
func keepEmptyEntrypoint(cmd *cobra.Command) error {
	if f := cmd.Flags().Lookup("entrypoint"); f.Changed && f.Value.String() == "" {
		return f.Value.Set(`""`) // one empty word
	}
	return nil
}

// limitEnvFiles refuses a file of --env-file that is too large. Docker's command would read all of it.
func limitEnvFiles(cmd *cobra.Command) error {
	files, ok := cmd.Flags().Lookup("env-file").Value.(*opts.ListOpts)
	if !ok {
		return nil
	}
	for _, path := range files.GetSlice() {
		if info, err := os.Stat(path); err != nil || info.Size() <= inputfile.MaxBytes {
			continue // Docker's command reports a missing file
		}
		data, err := inputfile.ReadFile(path)
		if err == nil {
			err = inputfile.CheckSize(data)
		}
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
