package daemonclient

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// OpenArchive begins the export or import of a volume as a tar archive. It upgrades the HTTP connection to a link, the
// stream of package volumecopy, whose first message is the daemon's plan. The caller closes the link.
func OpenArchive(
	ctx context.Context, cl client.APIClient, route api.Route, query url.Values, volume string,
) (plan api.ArchivePlan, _ *volumecopy.Link, _ error) {
	header := http.Header{"Connection": {"Upgrade"}, "Upgrade": {volumecopy.Protocol}}
	body, err := Open(ctx, cl, route.Method(), route.URL(query, volume), header, nil)
	if err != nil {
		return plan, nil, err
	}
	conn, ok := body.(io.ReadWriteCloser)
	if !ok {
		body.Close()
		return plan, nil, fmt.Errorf("the connection was not upgraded to %s", volumecopy.Protocol)
	}
	link := volumecopy.NewLink(ctx, conn, conn)
	if err := link.Receive(&plan, nil); err != nil {
		link.Close()
		return plan, nil, fmt.Errorf("cannot read the daemon's answer: %w", err)
	}
	return plan, link, nil
}
