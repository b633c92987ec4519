// Command benchmarks measures miniswarm against its performance targets, and prints a table of each measurement.
// What it is compared with runs in the same run on the same machine wherever that is possible: etcd's own server beside
// the store, `docker run` and Docker Swarm beside the cluster. docs/explanation/benchmarks.md says how to read the
// figures.
//
//	go run ./test/benchmarks million              decide and store 1,000,000 tasks
//	go run ./test/benchmarks scale                4 -> 12 among 10,000 nodes and 100,000 tasks
//	go run ./test/benchmarks writes               committed updates a second, beside etcd
//	go run ./test/benchmarks cluster              real hosts: scaling, failures, lost requests, beside Docker Swarm (root)
//	go run ./test/benchmarks freeze               downtime when a worker freezes or fails, beside Docker Swarm (root)
//	go run ./test/benchmarks overload             small hosts at three times their capacity, beside Docker Swarm (root)
//	go run ./test/benchmarks deploy               stacks and images, beside Docker Swarm and a registry (root)
//	go run ./test/benchmarks replace              a client's wait for an only replica, beside Docker Compose (root)
//	go run ./test/benchmarks takeover             the downtime of a takeover, beside Docker Compose (root)
//	go run ./test/benchmarks anonymous            a restart with many files in an anonymous and a named volume (root)
//	go run ./test/benchmarks idle                 idle nodes, also with 30 stacks, beside Docker Swarm (root)
//	go run ./test/benchmarks volumes              moving a volume, beside rsync (root)
//	go run ./test/benchmarks database             the downtime of Postgres in a move, and its pause in a copy (root)
//	go run ./test/benchmarks backup               a full backup beside tar, and what a second night adds to restic (root)
//	go run ./test/benchmarks directory            a host directory's backup and move beside a named volume's (root)
//	go run ./test/benchmarks proxy                the reverse proxy beside Caddy, Traefik and HAProxy (root)
//	go run ./test/benchmarks prime                the prime service under load: by its domain, and beside the model (root)
//	go run ./test/benchmarks/fleet                one leader with thousands of agents
//
// Hosts run Docker Engine 28.5, unless MINISWARM_LAB_ENGINE names another.
//
// The other benchmarks are next to what they measure: `go test -bench` in scheduler, orchestrator, raftstore and
// ingress.
//
// Measurements whose memory counts run in processes of their own: this program starts itself again for them.
package main
