package fullbackup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// FetchState copies the encrypted cluster state from the daemon to w.
func FetchState(ctx context.Context, cl client.APIClient, secret backup.Secret, w io.Writer) (int64, error) {
	body, err := json.Marshal(backup.Request{Secret: secret.Text()})
	if err != nil {
		return 0, err
	}
	header := http.Header{"Content-Type": {"application/json"}}
	response, err := daemonclient.Open(ctx, cl, api.Backup.Method(), api.Backup.Path(), header, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	defer response.Close()
	size, err := io.Copy(w, response)
	if file, ok := errors.AsType[*fs.PathError](err); ok && file.Op == "write" {
		return size, fmt.Errorf("cannot save the backup: %w", err)
	}
	if err != nil {
		return size, fmt.Errorf("the backup was cut off after %d bytes and cannot be used: %w\n"+
			"Run the command again. For the cause, see 'journalctl -u miniswarm' on the manager\n"+
			"(without systemd, read /var/log/miniswarm.log)", size, err)
	}
	return size, nil
}
