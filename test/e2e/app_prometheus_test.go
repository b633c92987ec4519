package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/klauspost/compress/snappy"
	"google.golang.org/protobuf/encoding/protowire"
)

func init() {
	applications["prometheus"] = application{
		data:         "prometheus",
		good:         edit{"prometheus.yml", "scrape_interval: 15s", "scrape_interval: 30s"},
		crash:        edit{"rules/alerts.yml", "up == 0", "up = 0"},
		crashPrints:  "could not parse expression",
		broken:       mistakes("rules/alerts.yml", "up == 0", "up === 0", "up is 0"),
		brokenCauses: [2]string{`could not parse expression: 1:6`, `could not parse expression: 1:4`},
		interrupted:  connectionClosed,
		exceptions: []exception{{
			reason:  "Prometheus listens before it has replayed its log",
			pattern: "503 Service Unavailable: Service Unavailable$",
			after:   "prometheus_prometheus", lasts: 5 * time.Second,
		}},
		oneOff: []string{"--entrypoint", "promtool", "prometheus_prometheus",
			"query", "instant", "http://prometheus:9090", "record"},
		oneOffPrints: "record =>",
		unsynced:     true, // it syncs only whole segments of its log
		visit:        visitPage("http://prometheus:9090/api/v1/query?query=record"),
		connect: func(_ context.Context, a *appAccess) (recordClient, error) {
			return prometheusClient{a.httpClient()}, nil
		},
	}
}

// prometheusClient sends each record by remote write, as a sample of the series "record".
type prometheusClient struct{ http *http.Client }

// remoteWriteRequest returns the protocol's WriteRequest with one sample.
func remoteWriteRequest(name string, value float64, at time.Time) []byte {
	field := func(number protowire.Number, parts ...[]byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
	}
	label := field(1, field(1, []byte("__name__")), field(2, []byte(name)))
	sample := field(2,
		protowire.AppendFixed64(protowire.AppendTag(nil, 1, protowire.Fixed64Type), math.Float64bits(value)),
		protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), uint64(at.UnixMilli())))
	return snappy.Encode(nil, field(1, label, sample))
}

func (c prometheusClient) write(ctx context.Context, n int) error {
	_, err := fetchBody(ctx, c.http, http.MethodPost, "http://prometheus:9090/api/v1/write",
		bytes.NewReader(remoteWriteRequest("record", float64(n), time.Now())), "Content-Encoding", "snappy",
		"Content-Type", "application/x-protobuf", "X-Prometheus-Remote-Write-Version", "0.1.0")
	if err != nil {
		return err
	}
	got, err := c.query(ctx, "record[5m]")
	if err == nil && !slices.Contains(got, n) {
		err = fmt.Errorf("the sample is not among the newest %d", len(got))
	}
	return err
}

func (c prometheusClient) query(ctx context.Context, query string) (numbers []int, err error) {
	address := "http://prometheus:9090/api/v1/query?query=" + url.QueryEscape(query)
	body, err := fetchBody(ctx, c.http, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	var reply struct {
		Data struct {
			Result []struct{ Values [][2]json.Number } // time and value
		}
	}
	err = json.Unmarshal(body, &reply)
	for _, series := range reply.Data.Result {
		for _, sample := range series.Values {
			n, _ := strconv.Atoi(sample[1].String()) // a damaged record counts as missing
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

func (c prometheusClient) list(ctx context.Context) ([]int, error) { return c.query(ctx, "record[1d]") }

func (prometheusClient) close() {}
