package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// etcdFirstPort is the published port of the first member. The others follow it.
const etcdFirstPort = 23791

// etcdLeaderStopped matches the errors of a read and a write that another member has forwarded to a stopping leader.
const etcdLeaderStopped = `etcdserver: (leader changed|request timed out)`

func init() {
	applications["etcd"] = application{
		data:           "etcd1",
		good:           edit{"compose.yml", "RETENTION: 24h", "RETENTION: 48h"},
		crash:          edit{"compose.yml", "STATE: new", "STATE: exists"},
		crashPrints:    `invalid value \"exists\"`,
		broken:         mistakes("compose.yml", "STATE: new", "STATE: exist", "STATE: old"),
		brokenCauses:   [2]string{`invalid value \\"exist\\"`, `invalid value \\"old\\"`},
		interrupted:    connectionClosed + "|" + etcdLeaderStopped,
		survivesBroken: true,
		oneOff:         []string{"etcd_etcd1", "etcdctl", "--endpoints", "etcd2:2379", "member", "list"},
		oneOffPrints:   "http://etcd3:2380",
		replicated:     true,
		rejoined:       etcdMembersServe,
		visit: func(ctx context.Context, a *appAccess) error {
			c := etcdClient{http: a.httpClient(), member: storeMember(a.next % 3)}
			_, err := c.call(ctx, "range", map[string][]byte{"key": []byte("records/1")})
			return err
		},
		connect: func(_ context.Context, a *appAccess) (recordClient, error) {
			return &etcdClient{http: a.httpClient()}, nil
		},
	}
}

// etcdMembersServe reads through every member, because the client would not notice that one is missing. A member
// responds to a read only when it has caught up with the leader.
func etcdMembersServe(t *testing.T, w *lifecycle) error {
	ctx, cancel := context.WithTimeout(t.Context(), askLimit)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for member := range 3 {
		url := fmt.Sprintf("http://%s/v3/kv/range", w.addr(w.managers[0], etcdFirstPort+member))
		if _, err := fetchBody(ctx, client, http.MethodPost, url, strings.NewReader(`{"key":"AA=="}`)); err != nil {
			return err
		}
	}
	return nil
}

// etcdClient uses etcd's JSON API. It stays with one member until that fails.
type etcdClient struct {
	http   *http.Client
	member storeMember
}

// call returns the values of the response.
func (c *etcdClient) call(ctx context.Context, method string, request map[string][]byte) (values []int, err error) {
	encoded, _ := json.Marshal(request) // bytes always have a form in JSON
	var body []byte
	err = c.member.use(func(member int) (err error) {
		url := fmt.Sprintf("http://etcd:%d/v3/kv/%s", etcdFirstPort+member, method)
		body, err = fetchBody(ctx, c.http, http.MethodPost, url, bytes.NewReader(encoded))
		return err
	})
	if err != nil {
		return nil, err
	}
	var reply struct{ Kvs []struct{ Value []byte } }
	err = json.Unmarshal(body, &reply)
	for _, kv := range reply.Kvs {
		n, _ := strconv.Atoi(string(kv.Value)) // a damaged record counts as missing
		values = append(values, n)
	}
	return values, err
}

func (c *etcdClient) write(ctx context.Context, n int) error {
	key := fmt.Append(nil, "records/", n)
	if _, err := c.call(ctx, "put", map[string][]byte{"key": key, "value": fmt.Append(nil, n)}); err != nil {
		return err
	}
	got, err := c.call(ctx, "range", map[string][]byte{"key": key})
	if err == nil && (len(got) != 1 || got[0] != n) {
		err = fmt.Errorf("%s has %v", key, got)
	}
	return err
}

func (c *etcdClient) list(ctx context.Context) ([]int, error) {
	return c.call(ctx, "range", map[string][]byte{"key": []byte("records/"), "range_end": []byte("records0")})
}

func (c *etcdClient) close() {}
