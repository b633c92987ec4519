package e2e

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	ledgerPause   = 200 * time.Millisecond
	writesPerRead = 10
	// A client that waited longer for a dead node would write little during faults.
	ledgerTimeout = 2 * time.Second
)

// ledgerClient is the recordClient of 'witness ledger'.
type ledgerClient struct {
	http *http.Client
	url  string
	// unseen is a record that the next read did not have, or 0.
	unseen *atomic.Int64
}

func (l ledgerClient) write(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, ledgerTimeout)
	defer cancel()
	defer l.close() // ends a dial that has outlived its request
	_, err := fetchBody(ctx, l.http, http.MethodPost, l.url+strconv.Itoa(n), nil)
	if err == nil && n%writesPerRead == 0 {
		// The record is acknowledged whatever the read finds.
		text, err := fetchBody(ctx, l.http, http.MethodGet, l.url, nil)
		if err == nil && !bytes.Contains(text, fmt.Appendf(nil, "[%d]", n)) {
			l.unseen.Store(int64(n))
		}
	}
	return err
}

var ledgerRecord = regexp.MustCompile(`\[\d+\]`)

func (l ledgerClient) list(ctx context.Context) ([]int, error) {
	text, err := fetchBody(ctx, l.http, http.MethodGet, l.url, nil)
	return parseRecords(text), err
}

func parseRecords(text []byte) (records []int) {
	for _, record := range ledgerRecord.FindAll(text, -1) {
		n, _ := strconv.Atoi(string(bytes.Trim(record, "[]")))
		records = append(records, n)
	}
	return records
}

func (l ledgerClient) close() { l.http.CloseIdleConnections() }

func (l chaosLedger) url() string { return fmt.Sprintf("http://%s:%d/", l.Name, l.Port) }

func (c *chaos) startLedgerClients() {
	for i, l := range chaosLedgers {
		access := c.access.forVisitor(i)
		client := ledgerClient{access.httpClient(), l.url(), new(atomic.Int64)}
		c.records[l.Name] = startRecords(c.t.Context(), access, client, ledgerPause)
		c.t.Cleanup(c.records[l.Name].stop)
	}
}

type period struct{ from, until time.Time }

func (p period) has(at time.Time) bool { return at.After(p.from) && at.Before(p.until) }

// expectRestore gives up the records of a stopped ledger that are newer than the backup.
func (c *chaos) expectRestore(ledger string) {
	c.records[ledger].expectFaults() // its last acknowledgement has arrived
	c.step.unsaved[ledger] = period{c.backup.began, time.Now()}
}

// checkRecords is check 1, together with checkSetAside.
func (c *chaos) checkRecords(l chaosLedger) {
	records := c.records[l.Name]
	unseen := int(records.client.(ledgerClient).unseen.Swap(0))
	lost, err := records.missing(c.t.Context())
	if err != nil {
		c.violate(checkRecovers, "ledger %s has stopped serving: %v", l.Name, err)
		return
	}
	c.writes += records.take().written
	if _, isLost := lost[unseen]; unseen != 0 && !isLost {
		c.violate(checkWrites, "a read of ledger %s has lacked the acknowledged record %d", l.Name, unseen)
	}
	if unsaved, restored := c.step.unsaved[l.Name]; restored {
		if len(lost) == 0 {
			c.violate(checkEffect, "ledger %s was restored, but has the records that are newer than the backup", l.Name)
		}
		maps.DeleteFunc(lost, func(_ int, at time.Time) bool { return unsaved.has(at) })
	}
	for n, at := range lost {
		if c.step.abandoned[l.Name].has(at) {
			c.setAside[l.Name] = append(c.setAside[l.Name], n)
			delete(lost, n)
		}
	}
	if len(lost) == 0 {
		return
	}
	numbers := slices.Sorted(maps.Keys(lost))
	first, last := numbers[0], numbers[len(numbers)-1]
	c.violate(checkWrites, "ledger %s has lost %d records, from %d (%s) to %d (%s)", l.Name, len(lost),
		first, lost[first].Format(chaosTime), last, lost[last].Format(chaosTime))
}
