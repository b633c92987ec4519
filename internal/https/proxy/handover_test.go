package proxy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func (r *rig) handover(replicas ...Replica) {
	table := r.table(replicas...)
	table.Routes[0].Handover = true
	r.apply(table)
}

// timed posts a body, and adds to the status after how long it came.
func (c client) timed(body string) <-chan string {
	return later(func() string {
		began := time.Now()
		return fmt.Sprint(c.post("/", body)[:3], " after ", time.Since(began).Round(time.Second))
	})
}

func TestAHandoverHoldsRequestsWithTheirBodies(t *testing.T) {
	stopping := refusing("a")
	stopping.Draining = true
	bothVersions(t, func(t *testing.T, version int) {
		for _, body := range []string{"", "order", strings.Repeat("x", 3<<20)} {
			inVirtualTime(t, func(t *testing.T, r *rig) {
				r.handover(stopping)
				response := later(func() string { return r.client(version).post("/", body) })
				time.Sleep(9 * time.Second)
				r.handover()
				time.Sleep(9 * time.Second)
				r.handover(refusing("b")) // it runs, and does not listen yet
				time.Sleep(11 * time.Second)
				r.handover(r.saying("b"))
				expect(t, <-response, "200 b"+body)
				for _, c := range r.TakeCounts() {
					if c.Errors > 0 {
						t.Errorf("a request that was answered counts as an error: %+v", c)
					}
				}
			})
		}
	})
}

func TestHowLongARequestIsHeld(t *testing.T) {
	for name, c := range map[string]struct {
		before, meanwhile func(*rig)
		want              string
	}{
		"no handover":           {before: func(r *rig) { r.route() }, want: "503 after 5s"},
		"no successor comes":    {before: func(r *rig) { r.handover() }, want: "503 after 30s"},
		"the successor is deaf": {before: func(r *rig) { r.handover(refusing("b")) }, want: "503 after 30s"},
		"the old replica never goes": {before: func(r *rig) {
			r.handover(Replica{TaskID: "a", Addr: refusing("a").Addr, Draining: true})
		}, want: "503 after 2m30s"},
		"the successor fails": {
			func(r *rig) { r.handover() }, func(r *rig) { r.route() }, "503 after 17s",
		},
		"a replica comes as the handover ends": {
			func(r *rig) { r.handover() }, func(r *rig) { r.route(r.saying("b")) }, "200 after 12s",
		},
		"the successor's node dies later": {before: func(r *rig) {
			b := r.saying("b")
			r.handover(b)
			time.Sleep(time.Hour)
			b.Unreachable = true // the leader ends the handover only when the node is Down
			r.handover(b)
		}, want: "503 after 5s"},
		"nothing has changed for long": {before: func(r *rig) {
			r.handover(refusing("b"))
			time.Sleep(30 * time.Second)
			r.handover(refusing("b")) // as when another service changes
		}, want: "503 after 5s"},
		"the old replica stops after a long drain": {func(r *rig) {
			r.handover(Replica{TaskID: "a", Addr: refusing("a").Addr, Draining: true})
			time.Sleep(time.Minute)
		}, func(r *rig) { r.handover(r.saying("b")) }, "200 after 12s"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, r *rig) {
				c.before(r)
				response := r.client(2).timed("order")
				if time.Sleep(12 * time.Second); c.meanwhile != nil {
					c.meanwhile(r)
				}
				expect(t, <-response, c.want)
			})
		})
	}
}

func TestOnlySoManyRequestsAreHeld(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.held = make(chan struct{}, 3)
		// Each round needs the places of the one before: of requests that have failed, and of responses that go on.
		endless := r.replica("b", func(w http.ResponseWriter, req *http.Request) {
			_ = http.NewResponseController(w).Flush()
			<-req.Context().Done()
		})
		for round, comes := range []bool{false, true, true} {
			r.route()
			r.handover()
			statuses, c := make(chan int, 5), r.client(2)
			for range cap(statuses) {
				go func() {
					resp := must(c.RoundTrip(newRequest("GET", "/", nil).WithContext(t.Context())))
					t.Cleanup(func() { resp.Body.Close() })
					statuses <- resp.StatusCode
				}()
			}
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if len(statuses) != 2 {
				t.Fatalf("round %d: %d of 5 requests were refused, want 2", round, len(statuses))
			}
			want := "503 503 503 503 503"
			if comes {
				r.handover(endless)
				want = "503 503 200 200 200"
			}
			expect(t, fmt.Sprint(<-statuses, <-statuses, <-statuses, <-statuses, <-statuses), want)
			synctest.Wait()
		}
	})
}

func TestAPostWaitsWhileTheOnlyReplicaFinishesItsRequests(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		for _, body := range []string{"", "order", strings.Repeat("x", 3<<20)} {
			inVirtualTime(t, func(t *testing.T, r *rig) {
				a := r.replica("a", scripted)
				r.route(a)
				slow := later(func() string { return r.client(version).post("/?wait=110s", "order") })
				synctest.Wait()
				a.Draining = true
				r.handover(a)
				held := later(func() string { return r.client(version).post("/", body) })
				expect(t, r.client(version).get("/"), "200") // pages are still served
				expect(t, <-slow, "200")
				synctest.Wait()
				expect(t, fmt.Sprint(r.Busy()), "[]")
				r.handover()
				time.Sleep(29 * time.Second)
				r.handover(r.saying("b"))
				expect(t, <-held, "200 b"+body)
			})
		}
	})
}

func TestAPostThatCannotBeHeldGoesToTheDrainingReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		a := r.saying("a")
		a.Draining = true
		r.handover(a)
		for range maxHeld {
			r.held <- struct{}{}
		}
		expect(t, r.client(2).post("/", "order"), "200 aorder")
	})
}

func TestWhichLateRequestsHoldADrainingReplica(t *testing.T) {
	for _, c := range []struct{ method, path, want string }{
		{"GET", "/?wait=1h", "[]"}, // it is repeated at the replacement
		{"GET", "/?type=text/csv", "[a]"},
		{"GET", "/?type=text/event-stream", "[]"},
		{"POST", "/?wait=1h", "[a]"},
	} {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			a := r.replica("a", scripted)
			a.Draining = true
			r.route(a) // no successor is awaited
			ended := later(func() string { return r.client(2).within(time.Minute, newRequest(c.method, c.path, nil)) })
			time.Sleep(10 * time.Second)
			expect(t, fmt.Sprint(c.method, c.path, r.Busy()), c.method+c.path+c.want)
			<-ended
		})
	}
}
