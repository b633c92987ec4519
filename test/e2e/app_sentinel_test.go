package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

func init() {
	applications["sentinel"] = application{
		data:            "redis1",
		scales:          "web",
		good:            edit{"compose.yml", "--maxmemory 100mb", "--maxmemory 200mb"},
		crash:           edit{"compose.yml", "SENTINELS:", "SENTINEL:"},
		crashPrints:     "KeyError: 'SENTINELS'",
		broken:          mistakes("compose.yml", "SENTINELS:", "REDIS_SENTINELS:", "SENTINEL_HOSTS:"),
		brokenCauses:    [2]string{`KeyError: 'SENTINELS'`, `KeyError: 'SENTINELS'`},
		interrupted:     connectionClosed,
		poolInterrupted: "Connection closed by server|Connection reset by peer",
		exceptions: []exception{{
			reason:  "Sentinel gives out the address of a stopped master for 15 s, and the client waits for only 2 s",
			pattern: `Unavailable: (Timeout connecting to server|Error 111 connecting to [\d.]+:6379\. Connection refused\.)$`,
			after:   "sentinel_redis", lasts: 15 * time.Second, // a failover after that could lose writes
		}, {
			reason:  "a master that shuts down holds writes until its replicas have caught up",
			pattern: "Unavailable: Timeout reading from socket$",
			after:   "sentinel_redis", lasts: 10 * time.Second, // Redis's shutdown-timeout
		}},
		oneOff: []string{
			"sentinel_redis1", "redis-cli", "-h", "sentinel1", "-p", "26379", "sentinel", "ckquorum", "notes",
		},
		oneOffPrints: "OK 3 usable Sentinels",
		replicated:   true,
		unsynced:     true, // replication is asynchronous
		master:       redisMaster,
		rejoined:     checkReplicaAddresses,
		visit:        visitPage(notesURL + "/notes"),
		connect: func(_ context.Context, a *appAccess) (recordClient, error) {
			return notesClient{http: a.httpClient(), readPath: "/notes/"}, nil
		},
	}
}

// redisMaster returns the service of the only master. It fails unless every running Sentinel reaches the other running
// servers and Sentinels, because writes also work while no failover would.
func redisMaster(t *testing.T, w *lifecycle) (string, error) {
	var masters []string
	var servers, sentinels []replica
	for _, n := range []string{"1", "2", "3"} {
		sentinels = append(sentinels, w.replicas(t, w.name+"_sentinel"+n)...)
		for _, server := range w.replicas(t, w.name+"_redis"+n) {
			servers = append(servers, server)
			var role []any
			if err := askRedis(t, w, server, &role, "role"); err != nil {
				return "", err
			}
			if role[0] == "master" {
				masters = append(masters, "redis"+n)
			}
		}
	}
	if len(masters) != 1 {
		return "", fmt.Errorf("the masters are %q", masters)
	}
	for _, sentinel := range sentinels {
		if err := checkSentinelPeers(t, w, sentinel, "slave", len(servers)-1); err != nil {
			return "", err
		}
		if err := checkSentinelPeers(t, w, sentinel, "sentinel", len(sentinels)-1); err != nil {
			return "", err
		}
	}
	return masters[0], nil
}

func checkSentinelPeers(t *testing.T, w *lifecycle, sentinel replica, kind string, want int) error {
	peers, err := sentinelPeers(t, w, sentinel, kind)
	if err != nil {
		return err
	}
	if processes := slices.Compact(slices.Sorted(maps.Values(peers))); len(processes) != want {
		return fmt.Errorf("%s should reach %d peers of kind %s, but reaches %v", sentinel.name, want, kind, peers)
	}
	return nil
}

// checkReplicaAddresses compares a Sentinel's replicas with the master's. If Sentinel promotes a server that it knows
// by two addresses, it tells that server to replicate itself, which leaves no master.
func checkReplicaAddresses(t *testing.T, w *lifecycle) error {
	var replicas [][]string // address, port and offset
	role := []any{nil, nil, &replicas}
	if err := askRedis(t, w, w.waitRunning(t, w.writingService(t), 1)[0], &role, "role"); err != nil {
		return err
	}
	if len(replicas) != 2 {
		return fmt.Errorf("the master has the replicas %v, want two", replicas)
	}
	peers, err := sentinelPeers(t, w, w.waitRunning(t, w.name+"_sentinel1", 1)[0], "slave")
	if err != nil {
		return err
	}
	if len(peers) != len(replicas) || slices.ContainsFunc(replicas, func(r []string) bool { return peers[r[0]] == "" }) {
		return fmt.Errorf("the master has the replicas %v, but Sentinel has %v", replicas, peers)
	}
	return nil
}

// sentinelPeers returns the run IDs of a Sentinel's working peers of one kind, by address.
func sentinelPeers(t *testing.T, w *lifecycle, sentinel replica, kind string) (map[string]string, error) {
	var peers []struct {
		IP, RunID, Flags string
		Link             string `json:"master-link-status"`
	}
	if err := askRedis(t, w, sentinel, &peers, "-p", "26379", "sentinel", kind+"s", "notes"); err != nil {
		return nil, err
	}
	working := map[string]string{}
	for _, peer := range peers {
		if peer.Flags == kind && peer.Link != "err" {
			working[peer.IP] = peer.RunID
		}
	}
	return working, nil
}

func askRedis(t *testing.T, w *lifecycle, r replica, response any, args ...string) error {
	out, err := w.Output(t.Context(), r.host, append([]string{"docker", "exec", r.id, "redis-cli", "--json"}, args...)...)
	if err == nil {
		err = json.Unmarshal([]byte(out), response)
	}
	if err != nil {
		return fmt.Errorf("redis-cli %q in %s: %w: %s", args, r.name, err, out)
	}
	return nil
}
