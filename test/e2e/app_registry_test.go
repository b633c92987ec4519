package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
)

func init() {
	const hash = "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a" // of "secret"
	applications["registry"] = application{
		files:        map[string]string{"auth/htpasswd": "ci:" + hash + "\n", ".env": "HTTP_SECRET=for-uploads\n"},
		data:         "registry",
		good:         edit{"auth/htpasswd", "ci:", "staging:" + hash + "\nci:"},
		crash:        edit{"compose.yml", "_REALM:", "_RELM:"},
		crashPrints:  `"realm" must be set`,
		broken:       mistakes("compose.yml", "_PATH:", "_FILE:", "_FILENAME:"),
		brokenCauses: [2]string{`"path" must be set`, `"path" must be set`},
		oneOff:       []string{"registry_registry", "garbage-collect", "--dry-run", "/etc/docker/registry/config.yml"},
		oneOffPrints: "blobs marked",
		visit:        visitPage(recordsRepository + "tags/list"),
		connect: func(ctx context.Context, a *appAccess) (recordClient, error) {
			c := imagePusher{a.httpClient()}
			return c, c.write(ctx, 0)
		},
	}
}

// imagePusher pushes each record as an image of one blob, with the number as its tag.
type imagePusher struct{ http *http.Client }

const recordsRepository = "https://ci:secret@registry.internal/v2/records/"

// upload follows the address that the registry gives, which is only right if the proxy has told it scheme and host.
func (c imagePusher) upload(ctx context.Context, digest string, blob []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, recordsRepository+"blobs/uploads/", nil)
	if err != nil {
		return err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	to, err := resp.Location()
	if err != nil || to.Scheme != req.URL.Scheme || to.Host != req.URL.Host {
		return fmt.Errorf("a new upload: %s, at %q", resp.Status, resp.Header.Get("Location"))
	}
	to.User = req.URL.User
	_, err = fetchBody(ctx, c.http, http.MethodPut, to.String()+"&digest="+digest, bytes.NewReader(blob))
	return err
}

func (c imagePusher) write(ctx context.Context, n int) error {
	blob := fmt.Appendf(nil, `{"record": %d}`, n)
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256(blob))
	if err := c.upload(ctx, digest, blob); err != nil {
		return err
	}
	manifest := fmt.Appendf(nil, `{"schemaVersion": 2, "layers": [],
		"config": {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": %q, "size": %d}}`, digest, len(blob))
	_, err := fetchBody(ctx, c.http, http.MethodPut, fmt.Sprint(recordsRepository, "manifests/", n),
		bytes.NewReader(manifest), "Content-Type", "application/vnd.oci.image.manifest.v1+json")
	if err != nil {
		return err
	}
	got, err := fetchBody(ctx, c.http, http.MethodGet, recordsRepository+"blobs/"+digest, nil)
	if err == nil && !bytes.Equal(got, blob) {
		err = fmt.Errorf("the blob has %q", got)
	}
	return err
}

// list also reads the first image's blob, because a tag is listed as long as its directory exists.
func (c imagePusher) list(ctx context.Context) (numbers []int, err error) {
	first := fmt.Sprintf("blobs/sha256:%x", sha256.Sum256([]byte(`{"record": 0}`)))
	if _, err := fetchBody(ctx, c.http, http.MethodGet, recordsRepository+first, nil); err != nil {
		return nil, err
	}
	body, err := fetchBody(ctx, c.http, http.MethodGet, recordsRepository+"tags/list", nil)
	if err != nil {
		return nil, err
	}
	var reply struct{ Tags []string }
	err = json.Unmarshal(body, &reply)
	for _, tag := range reply.Tags {
		n, _ := strconv.Atoi(tag) // a damaged record counts as missing
		numbers = append(numbers, n)
	}
	return numbers, err
}

func (imagePusher) close() {}
