// Package oracle compares miniswarm with Docker Swarm. Scripts with stock docker commands run step by step on both
// systems, on hosts of the lab. What users would read is compared: output, errors and exit codes. Values that differ in
// every run (ids, times, addresses, digests) are replaced first, by the rules in normalize.go.
//
// The scripts are in testdata: one file for each scenario, in directories by noun. A script looks like this:
//
//	# Scale a service.
//	sample
//	$ docker service create -d -q --name $N --replicas 2 $IMAGE
//	until ^2/2$ $ docker service ls --filter name=$N --format {{.Replicas}}
//	$ docker service scale -d $N=many
//	differs the parser of numbers has new words
//	- ! invalid syntax
//	+ ! invalid number
//	-- compose.yml --
//	a file in the working directory of the commands
//
// The first comment describes the script. These words may follow, each on its own line:
//
//	sample      make test-all runs this script; make oracle runs all scripts
//	exclusive   the script changes nodes or settings that other scripts see, so that it runs alone
//	fresh       the script runs on vm4 instead of vm1; vm4 and vm5 are not in a swarm
//	client 28   only the docker command of this major version runs the script
//
// A step is "$ COMMAND" for a shell. With "vm2$ COMMAND" docker uses the engine of this host. Before the dollar sign
// may be:
//
//	until REGEXP   repeat the command until its output matches (a dot also matches a newline); the output is not compared
//	quiet          the command must succeed on both systems; the output is not compared
//	set NAME       like quiet; later commands have the output in the variable NAME
//
// In the compared text, lines of stderr start with "! ", and the last line is the exit code if it is not zero. Expected
// differences are below their step: "differs REASON", then the lines that only Docker Swarm (-) or only miniswarm (+)
// prints. "differs(20) REASON" applies only to the docker command of this major version. A test fails if a difference
// changes or disappears. A line "end" below a difference ends the script there, because the following steps would
// differ too. Every reason must be in docs/reference/differences.md, word for word.
//
// Commands have these variables: N, a prefix for names that only this script uses (objects with this prefix are removed
// afterwards); IMAGE and IMAGE2, two versions of a server; VM1 to VM5, the addresses of the hosts; WORKER and MANAGER,
// the join tokens. The swarm has the manager vm1 and the workers vm2 and vm3.
//
// To write scripts, keep the labs between runs, and let the test write the differences into the scripts, where you add
// the reasons:
//
//	MINISWARM_LAB=1 go test ./test/oracle -all -keep mine -accept -run Scripts/service/scale
//
// Fresh scripts are below Scripts/fresh.
package oracle
