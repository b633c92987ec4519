package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

const (
	// orderPause is the time between two orders.
	orderPause = 50 * time.Millisecond
	// connectLimit is how long the customer waits for a host that has no power.
	connectLimit = 2 * time.Second
)

var customerClient = &http.Client{Transport: &http.Transport{
	DialContext: (&net.Dialer{Timeout: connectLimit}).DialContext,
}}

// customer places orders with the shop, one after the other, through each host in turn. If a request fails, the
// customer tries the next host, as a browser does with the addresses of a name.
type customer struct {
	stop func()

	mu   sync.Mutex
	seen purchases // since the last call of take
}

// purchases is what a customer has seen.
type purchases struct {
	// acknowledged has the orders that the shop has confirmed, as "ID|ITEM".
	acknowledged []string
	// failed has the errors of requests.
	failed []error
	// turnedAway counts the orders that failed on every host: the site was down.
	turnedAway int
	// inARow counts the orders that were acknowledged since one was turned away.
	inARow int
}

// startCustomer places orders at the addresses until it is stopped, or the test ends.
func startCustomer(t *testing.T, addrs []string) *customer {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	c := &customer{stop: func() {
		cancel()
		running.Wait()
	}}
	t.Cleanup(c.stop)
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			c.order(ctx, addrs, n)
			time.Sleep(orderPause)
		}
	})
	return c
}

func (c *customer) order(ctx context.Context, addrs []string, n int) {
	for i := range addrs {
		item := fmt.Sprintf("item-%d-%d", n, i)
		id, err := postOrder(ctx, addrs[(n+i)%len(addrs)], item)
		c.mu.Lock()
		if err == nil {
			c.seen.acknowledged = append(c.seen.acknowledged, fmt.Sprintf("%d|%s", id, item))
			c.seen.inARow++
			c.mu.Unlock()
			return
		}
		c.seen.failed = append(c.seen.failed, fmt.Errorf("%s %w", time.Now().Format("15:04:05.000"), err))
		if i == len(addrs)-1 {
			c.seen.turnedAway++
			c.seen.inARow = 0
		}
		c.mu.Unlock()
	}
}

// postOrder places one order over a connection of its own.
func postOrder(ctx context.Context, addr, item string) (id int, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/orders?item="+item, nil)
	if err != nil {
		return 0, err
	}
	req.Close = true
	resp, err := customerClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		return 0, fmt.Errorf("%s: %s", addr, resp.Status)
	}
	var order struct{ ID int }
	err = json.NewDecoder(resp.Body).Decode(&order)
	return order.ID, err
}

// peek returns what the customer has seen since the last call of take.
func (c *customer) peek() purchases {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen
}

// take returns what the customer has seen since the last call.
func (c *customer) take() purchases {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := c.seen
	c.seen = purchases{}
	return seen
}
