//go:build !js

package htpasswd

import (
	"context"
	"crypto/sha256"
	"errors"
	"hash/maphash"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
)

// This file rate-limits basic auth checks and caches the successful ones. A turn is a client's permit to queue one
// check.

const (
	// queueTimeout limits how long a request waits for its password to be checked.
	queueTimeout = 10 * time.Second
	// maxRemembered bounds the cache of verified credentials.
	maxRemembered = 10_000
)

// The errors of [Checker.Check].
var (
	ErrWrong = errors.New("wrong user or password")
	ErrBusy  = errors.New("too many login attempts")
)

// Checker checks the passwords of all domains of a node. Wrong ones get an eighth of its CPUs, or half of one if that
// is more. It is safe for concurrent use.
type Checker struct {
	compare func(hash, password []byte) error
	seed    maphash.Seed
	// A client has one check at a time in the queue for workers, so one who guesses does not keep the others waiting.
	// Clients share these turns by a hash, which bounds the memory.
	turns   [256]chan struct{}
	workers chan struct{}

	mu         sync.RWMutex
	remembered map[[sha256.Size]byte]bool // guarded by mu
}

// NewChecker returns a Checker. It starts nothing.
func NewChecker() *Checker {
	c := &Checker{
		compare: bcrypt.CompareHashAndPassword, seed: maphash.MakeSeed(),
		workers: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4)), remembered: map[[sha256.Size]byte]bool{},
	}
	for i := range c.turns {
		c.turns[i] = make(chan struct{}, 1)
	}
	return c
}

// Check returns nil, [ErrWrong] or [ErrBusy]. Credentials that were verified before pass at once. That holds only for
// the same client: others could otherwise guess at the speed of this shortcut.
func (c *Checker) Check(ctx context.Context, f File, client netip.Addr, user, password string) error {
	network := networkOf(client)
	hash, known := f[user]
	login := sha256.Sum256([]byte(string(network[:]) + hash + password))
	if known && c.remembers(login) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	turn := c.turnOf(network)
	if !enter(ctx, turn) {
		return ErrBusy
	}
	defer func() { <-turn }()
	if known && c.remembers(login) { // a browser sends several requests at once
		return nil
	}
	if !enter(ctx, c.workers) {
		return ErrBusy
	}
	began := time.Now()
	if decoy := c.decoy(f, user); !known {
		hash = decoy
	}
	if c.compare([]byte(hash), []byte(password)) != nil || !known {
		time.AfterFunc(time.Since(began), func() { <-c.workers }) // the worker rests for as long as it has worked
		return ErrWrong
	}
	<-c.workers
	c.remember(login)
	return nil
}

// networkOf returns what tells clients apart. One with IPv6 has 64 bits of addresses to choose from.
func networkOf(client netip.Addr) [16]byte {
	network := client.As16()
	if client.Is6() {
		clear(network[8:])
	}
	return network
}

func (c *Checker) turnOf(network [16]byte) chan struct{} {
	return c.turns[maphash.Comparable(c.seed, network)%uint64(len(c.turns))]
}

func enter(ctx context.Context, queue chan<- struct{}) bool {
	select {
	case queue <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// decoy returns the hash that is checked for an unknown user, and always the same one. So the time tells nobody which
// users exist, even if their costs differ.
func (c *Checker) decoy(f File, user string) (decoy string) {
	name, highest := maphash.String(c.seed, user), uint64(0)
	for _, hash := range f {
		if score := maphash.String(c.seed, hash) ^ name; score >= highest {
			decoy, highest = hash, score
		}
	}
	return decoy
}

func (c *Checker) remembers(login [sha256.Size]byte) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.remembered[login]
}

func (c *Checker) remember(login [sha256.Size]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.remembered) >= maxRemembered {
		clear(c.remembered)
	}
	c.remembered[login] = true
}
