// Package loadgen is a load generator. It simulates users who request primes from the prime service, wait, and send the
// next request. It has the same user model as the example's Locust file, but needs nothing installed. For each phase,
// it records which replicas responded, which requests failed and how, and the latencies.
//
// # The model
//
// Users are spawned at a steady rate. Each sends a request at once, waits for a uniformly random time between ThinkMin
// and ThinkMax, and repeats. The request is `/primes?start=S&end=E`, with E uniform in 1000..50000 and S uniform in
// 1..E/2. Each user has its own connections, like a visitor of a web site. The load is a closed loop: a user who waits
// for a response sends nothing, so 2000 users never have more than 2000 requests in flight, and a slow service lowers
// the request rate.
//
// # What is counted
//
// A request succeeds ([Phase.Answered]) when it got status 200 and a body with as many primes as the range holds;
// anything else is a failure with a [Class]. It belongs to the phase in which it ended. Latencies are those of
// successful requests, from before connecting to the last byte, in a histogram of fixed size with three significant
// digits. Requests cut off by the end of the run are neither successes nor failures; they are Unfinished.
// [Generator.Finish] ends a run without cutting any off.
//
// # Concurrency and randomness
//
// [New] starts nothing. [Generator.Run] blocks until its context ends and waits for every goroutine it started.
// [Generator.Phase] may be called at any time from any goroutine. With one seed, every user sends the same requests
// with the same waits in every run; the order among users is not deterministic.
package loadgen
