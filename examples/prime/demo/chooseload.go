package main

import (
	"math"
	"time"
)

const (
	// userPause is a user's average pause between a response and the next request.
	userPause = 3 * time.Second
	// replicasNeeded is the load in units of what one replica can do: far too much for one, a little too much for four,
	// and less than half of what twelve can do.
	replicasNeeded = 5
	// minUsers gives every node a user, also when half of them use the load balancer.
	minUsers = 6
	// maxUsers bounds the connections on a very fast machine.
	maxUsers = 5000
)

// chooseUsers returns the number of users for a machine on which one replica serves capacity requests a second. A
// number that was asked for with -users is kept; zero asks for none.
func chooseUsers(capacity float64, asked int) int {
	if asked > 0 {
		return asked
	}
	return usersFor(replicasNeeded * capacity)
}

// bearableUsers returns a number of users that the replicas can bear while a third of them is replaced. It goes by
// what twelve replicas have served in a second, because a small machine cannot give each its share.
func bearableUsers(capacity, byTwelve float64) int {
	return usersFor(min(replicasNeeded*capacity, byTwelve) / 2)
}

// usersFor returns how many users send a number of requests a second.
func usersFor(rate float64) int {
	return int(min(max(math.Round(rate*userPause.Seconds()), minUsers), maxUsers))
}
