package meter

import (
	"math"
	"testing"
	"time"
)

// seen returns a connection as "ss -ti" shows it: lastrcv, lastsnd, lastack, data_segs_in, data_segs_out, segs_in and
// segs_out.
func seen(lastReceived, lastSent, lastAck time.Duration, dataIn, dataOut, in, out int64) socketInfo {
	const ms = time.Millisecond
	return socketInfo{
		sinceReceived: lastReceived * ms, sinceSent: lastSent * ms, sinceAcked: lastAck * ms,
		received: dataIn, sent: dataOut, clientAcks: in - dataIn, bareAcks: out - dataOut,
	}
}

// connection stands in for the kernel.
type connection struct {
	open    []socketInfo
	listens bool
	queried int
}

func (c *connection) Close() error { return nil }

func (c *connection) clients() ([]socketInfo, bool, error) {
	c.queried++
	return c.open, c.listens, nil
}

func TestWhichConnectionsAreUnanswered(t *testing.T) {
	redis, download := seen(1000, 1040, 1000, 5, 4, 8, 9), seen(9000, 200, 200, 1, 90, 40, 91)
	redis.port, download.unsent = 6379, true
	type looks = []socketInfo
	for name, c := range map[string]struct {
		looks
		want state
	}{
		"never used":                        {looks{seen(1000, 1000, 1000, 0, 0, 2, 0)}, answered},
		"the first request":                 {looks{seen(1000, 1000, 1000, 1, 0, 3, 1)}, waiting},
		"a server that hangs":               {looks{seen(60000, 60000, 60000, 1, 0, 3, 1)}, waiting},
		"a request that has just arrived":   {looks{seen(4, 1000, 4, 5, 4, 11, 5)}, answered},
		"a later request":                   {looks{seen(1000, 3000, 1000, 5, 4, 11, 5)}, waiting},
		"answered":                          {looks{seen(1000, 992, 992, 5, 5, 12, 6)}, answered},
		"the only request answered at once": {looks{seen(1000, 1000, 1000, 1, 1, 4, 2)}, answered},
		"the next request came at once":     {looks{seen(1000, 1000, 1000, 9, 8, 12, 17)}, waiting},
		"the reply to a ping, long ago":     {looks{seen(15000, 15030, 15000, 9, 9, 12, 18)}, pending},
		"a stream of log lines":             {looks{seen(1000, 900000, 1000, 500, 0, 502, 500)}, answered},
		"a worker that waits for a job":     {looks{redis}, pending},
		"a download":                        {looks{download}, pending},
		"an unused pool with keepalive": {
			looks{seen(9000, 9000, 9000, 3, 3, 8, 4), seen(99000, 99000, 99000, 3, 3, 14, 10)}, answered},
		"a query just after a probe": {
			looks{seen(14000, 14000, 14000, 9, 9, 20, 10), seen(500, 500, 500, 10, 10, 23, 12)}, answered},

		// These are connections to PostgreSQL 15.
		"a new client meets a lock":         {looks{seen(1016, 1016, 1016, 4, 3, 7, 5)}, waiting},
		"it has waited for long":            {looks{seen(6016, 6016, 6016, 4, 3, 7, 5)}, pending},
		"a client without pauses meets one": {looks{seen(7068, 7072, 7068, 23483, 23482, 23486, 23484)}, pending},
		"a transaction of a pool meets one": {looks{
			seen(300, 300, 260, 30, 30, 48, 31), seen(8, 8, 8, 33, 32, 52, 33), seen(1008, 1008, 1008, 33, 32, 52, 34),
			seen(6920, 6920, 6920, 33, 32, 52, 34),
		}, pending},
		"the lock has gone": {
			looks{seen(6016, 6016, 6016, 4, 3, 7, 5), seen(7016, 500, 500, 4, 4, 8, 6)}, answered},
		"a pool after its first query": {looks{seen(9388, 9388, 9388, 3, 3, 8, 4)}, answered},
		"a pool after single queries": {
			looks{seen(500, 500, 500, 3, 3, 8, 4), seen(7460, 7460, 7460, 5, 5, 12, 6)}, answered},
		"a pool after a transaction": {looks{seen(7416, 7416, 7372, 11, 11, 21, 12)}, answered},
	} {
		kernel := &connection{listens: true}
		u := unanswered{kernel: kernel}
		var got [states]float64
		for i, e := range c.looks {
			kernel.open = looks{e}
			got[waiting], got[pending] = u.sample("", 1, time.Unix(int64(1000*i), 0), 1)
		}
		if got[answered] = 1 - got[waiting] - got[pending]; got[c.want] != 1 {
			t.Errorf("%s: %v answered, unanswered and pending", name, got)
		}
	}
}

func TestAReplicaWithoutAPortIsAskedSeldomAndOneWithAPortOnce(t *testing.T) {
	var u unanswered
	kernel, now := &connection{}, time.Unix(1e9, 0)
	pass := func(seconds int) (n float64) {
		for range seconds {
			u.kernel, now = kernel, now.Add(time.Second)
			n, _ = u.sample("", 0, now, 1)
		}
		return n
	}
	if n := pass(600); !math.IsNaN(n) || kernel.queried > 75 {
		t.Errorf("without a port: %v unanswered, after %d questions", n, kernel.queried)
	}
	u.kernel = kernel
	if u.sample("", 1, now, 1); u.listens {
		t.Error("a connection that the replica has just opened itself counts as a client")
	}
	kernel.listens, kernel.queried = true, 0
	if n := pass(600); n != 0 || kernel.queried != 1 {
		t.Errorf("with a port: %v unanswered, after %d questions", n, kernel.queried)
	}
}

func TestUnansweredIsUnknownIfTheKernelDoesNotTell(t *testing.T) {
	var u unanswered
	for open, want := range map[float64]bool{0: false, 10: true, maxQueried + 1: true, unknown: true} {
		if got, _ := u.sample(t.TempDir(), open, time.Now(), 1); math.IsNaN(got) != want {
			t.Errorf("%v of %v", got, open)
		}
	}
}
