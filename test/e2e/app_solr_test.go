package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

func init() {
	applications["solr"] = application{
		data:         "solr",
		startsSlowly: true,
		good:         edit{"compose.yml", "HEAP: 256m", "HEAP: 300m"},
		crash:        edit{"compose.yml", "m\n    volumes:", "mb\n    volumes:"}, // Java does not know that unit for its heap
		crashPrints:  "Invalid initial heap size",
		broken:       mistakes("compose.yml", "m\n    volumes:", "MB\n    volumes:", "Mi\n    volumes:"),
		brokenCauses: [2]string{`Invalid initial heap size: -Xms\d+MB`, `Invalid initial heap size: -Xms\d+Mi`},
		exceptions: []exception{{
			reason:  "Solr listens before it has loaded its core",
			pattern: solrLoading, after: "solr_solr", lasts: 20 * time.Second,
		}},
		oneOff:       []string{"solr_solr", "solr", "status", "--solr-url", "http://solr:8983"},
		oneOffPrints: "/var/solr/data",
		unsynced:     true, // until the next autoCommit
		visit:        visitPage(solrCore + "get?ids=0"),
		connect: func(ctx context.Context, a *appAccess) (recordClient, error) {
			c := solrClient{a.httpClient()}
			for {
				err := c.write(ctx, 0)
				if err == nil || !strings.Contains(err.Error(), solrLoading) || !retry.Sleep(ctx, recordPause) {
					return c, err
				}
			}
		},
	}
}

// solrClient stores each record as a document.
type solrClient struct{ http *http.Client }

const solrCore = "https://solr.internal/solr/records/"

// No orchestrator can know of this error without a health check, because Solr's first page responds already.
const solrLoading = "SolrCore is loading"

func (c solrClient) update(ctx context.Context, body string) error {
	_, err := fetchBody(ctx, c.http, http.MethodPost, solrCore+"update", strings.NewReader(body),
		"Content-Type", "application/json")
	return err
}

func (c solrClient) find(ctx context.Context, query string) (numbers []int, err error) {
	body, err := fetchBody(ctx, c.http, http.MethodGet, solrCore+query, nil)
	if err != nil {
		return nil, err
	}
	var reply struct {
		Response struct {
			Docs []struct {
				ID int `json:"id,string"`
			}
		}
	}
	err = json.Unmarshal(body, &reply)
	for _, doc := range reply.Response.Docs {
		numbers = append(numbers, doc.ID)
	}
	return numbers, err
}

func (c solrClient) write(ctx context.Context, n int) error {
	if err := c.update(ctx, fmt.Sprintf(`[{"id": "%d"}]`, n)); err != nil {
		return err
	}
	got, err := c.find(ctx, fmt.Sprint("get?ids=", n))
	if err == nil && !slices.Equal(got, []int{n}) {
		err = fmt.Errorf("the documents with that ID are %v", got)
	}
	return err
}

func (c solrClient) list(ctx context.Context) ([]int, error) {
	if err := c.softCommit(ctx); err != nil {
		return nil, err
	}
	return c.find(ctx, "select?q=*:*&fl=id&rows=100000")
}

// softCommit shows all documents to searches, and syncs nothing. Solr ignores commits while it replays its transaction
// log after a crash, so the commit is repeated until a search finds a marker that was written before it.
func (c solrClient) softCommit(ctx context.Context) error {
	marker := time.Now().UnixNano()
	if err := c.update(ctx, fmt.Sprintf(`[{"id": "0", "marker_l": %d}]`, marker)); err != nil {
		return err
	}
	for {
		if err := c.update(ctx, `{"commit": {"softCommit": true}}`); err != nil {
			return err
		}
		found, err := c.find(ctx, fmt.Sprint("select?fl=id&q=marker_l:", marker))
		if err != nil || len(found) > 0 {
			return err
		}
		if !retry.Sleep(ctx, recordPause) {
			return fmt.Errorf("no commit has taken effect: %w", ctx.Err())
		}
	}
}

func (solrClient) close() {}
