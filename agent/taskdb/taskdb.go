// Package taskdb stores what an agent needs to continue without managers: its tasks with their last status, the
// networks, the node's own object, the managers' addresses and the last routing table.
//
// The file is not the source of truth. The engine knows which containers run, and the managers know which should
// run. Without the file the agent only has to wait for a manager after a restart. A file that cannot be read is
// therefore renamed and replaced, not repaired.
//
// A [DB] is the file. A [Recorder] writes to it in the background.
package taskdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/docker/docker/api/types/swarm"
	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// lockTimeout limits the wait for another process that has the file open.
const lockTimeout = 2 * time.Second

var (
	bucketTasks    = []byte("tasks")
	bucketNetworks = []byte("networks")
	bucketAgent    = []byte("agent")
	keyNode        = []byte("node")
	keyManagers    = []byte("managers")
	keyMesh        = []byte("mesh")
)

// Task is a task with the last status that this node reported.
type Task struct {
	Task   *cluster.Task
	Status swarm.TaskStatus
	// Readiness is what the leader has said about when the task counts as working, nil for nothing.
	Readiness *protocol.Readiness `json:",omitempty"`
}

// DB is an open database file. It is safe for concurrent use.
type DB struct{ bolt *bolt.DB }

// Open opens or creates the file. A damaged file is renamed to path.damaged and replaced by an empty one. In that
// case Open returns both a usable DB and an error that says so.
func Open(path string) (*DB, error) {
	db, err := open(path)
	if err == nil || !damaged(err) {
		return db, err
	}
	if renameErr := os.Rename(path, path+".damaged"); renameErr != nil {
		return nil, errors.Join(err, renameErr)
	}
	db, reopenErr := open(path)
	if reopenErr != nil {
		return nil, errors.Join(err, reopenErr)
	}
	return db, fmt.Errorf("%w; the file was renamed to %s.damaged, and the managers will send the tasks again",
		err, path)
}

// Peek returns the content of the file. Unlike [Open], it neither creates nor replaces it, and waits for no write.
func Peek(path string) (Content, error) {
	b, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout, ReadOnly: true})
	if err != nil {
		return Content{}, fmt.Errorf("open %s: %w", path, err)
	}
	defer b.Close()
	return (&DB{b}).Read()
}

func damaged(err error) bool {
	return errors.Is(err, berrors.ErrInvalid) ||
		errors.Is(err, berrors.ErrChecksum) ||
		errors.Is(err, berrors.ErrVersionMismatch)
}

func open(path string) (*DB, error) {
	// bbolt reads through a mapping. Without free memory, a fault there can last many seconds, and the next garbage
	// collection stops all goroutines until it ends, also the heartbeats.
	b, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockTimeout, Mlock: mayLockMemory()})
	if err != nil {
		if errors.Is(err, berrors.ErrTimeout) {
			return nil, fmt.Errorf("cannot open %s: another daemon uses it; give each daemon its own --state-dir "+
				"(MINISWARM_STATE_DIR in /etc/default/miniswarm)", path)
		}
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	err = b.Update(func(tx *bolt.Tx) error {
		for _, name := range [][]byte{bucketTasks, bucketNetworks, bucketAgent} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		b.Close()
		return nil, fmt.Errorf("cannot initialize task database %s: %w", path, err)
	}
	return &DB{b}, nil
}

// Close closes the file.
func (db *DB) Close() error { return db.bolt.Close() }

// Changes are written in one transaction: all or nothing.
type Changes struct {
	Tasks          []Task
	RemoveTasks    []string
	Networks       []*cluster.Network
	RemoveNetworks []string
	// Node, Managers and Mesh replace the stored ones, if they are not nil.
	Node     *cluster.Node
	Managers []protocol.ManagerAddr
	Mesh     *protocol.Mesh
}

// Empty reports whether there is nothing to write.
func (c *Changes) Empty() bool {
	if len(c.Tasks)+len(c.RemoveTasks)+len(c.Networks)+len(c.RemoveNetworks) > 0 {
		return false
	}
	return c.Node == nil && c.Managers == nil && c.Mesh == nil
}

// Write stores changes. It returns when they are on disk.
func (db *DB) Write(c Changes) error {
	err := db.bolt.Update(func(tx *bolt.Tx) error {
		tasks, networks, agent := tx.Bucket(bucketTasks), tx.Bucket(bucketNetworks), tx.Bucket(bucketAgent)
		var errs []error
		put := func(b *bolt.Bucket, key []byte, v any) {
			data, err := json.Marshal(v)
			if err == nil {
				err = b.Put(key, data)
			}
			errs = append(errs, err)
		}
		for _, t := range c.Tasks {
			put(tasks, []byte(t.Task.ID), t)
		}
		for _, id := range c.RemoveTasks {
			errs = append(errs, tasks.Delete([]byte(id)))
		}
		for _, n := range c.Networks {
			put(networks, []byte(n.ID), n)
		}
		for _, id := range c.RemoveNetworks {
			errs = append(errs, networks.Delete([]byte(id)))
		}
		if c.Node != nil {
			put(agent, keyNode, c.Node)
		}
		if c.Managers != nil {
			put(agent, keyManagers, c.Managers)
		}
		if c.Mesh != nil {
			put(agent, keyMesh, c.Mesh)
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return fmt.Errorf("write tasks to %s: %w", db.bolt.Path(), err)
	}
	return nil
}

// Content is everything in the file.
type Content struct {
	Tasks    []Task // by id
	Networks []*cluster.Network
	Node     *cluster.Node // nil if none was stored
	Managers []protocol.ManagerAddr
	Mesh     *protocol.Mesh // nil if none was stored
}

// Read returns the content of the file. Records that cannot be decoded are left out and named in the error.
func (db *DB) Read() (Content, error) {
	var c Content
	var errs []error
	decode := func(key, data []byte, into any) bool {
		if err := json.Unmarshal(data, into); err != nil {
			errs = append(errs, fmt.Errorf("decode record %s: %w", key, err))
			return false
		}
		return true
	}
	err := db.bolt.View(func(tx *bolt.Tx) error {
		if tx.Bucket(bucketAgent) == nil {
			return nil // the first Open was interrupted
		}
		_ = tx.Bucket(bucketTasks).ForEach(func(k, v []byte) error {
			var t Task
			if decode(k, v, &t) && t.Task != nil {
				c.Tasks = append(c.Tasks, t)
			}
			return nil
		})
		_ = tx.Bucket(bucketNetworks).ForEach(func(k, v []byte) error {
			n := new(cluster.Network)
			if decode(k, v, n) {
				c.Networks = append(c.Networks, n)
			}
			return nil
		})
		agent := tx.Bucket(bucketAgent)
		if v := agent.Get(keyNode); v != nil {
			n := new(cluster.Node)
			if decode(keyNode, v, n) {
				c.Node = n
			}
		}
		if v := agent.Get(keyManagers); v != nil {
			decode(keyManagers, v, &c.Managers)
		}
		if v := agent.Get(keyMesh); v != nil {
			m := new(protocol.Mesh)
			if decode(keyMesh, v, m) {
				c.Mesh = m
			}
		}
		return nil
	})
	if err = errors.Join(append(errs, err)...); err != nil {
		err = fmt.Errorf("read tasks from %s: %w", db.bolt.Path(), err)
	}
	return c, err
}

// Clear removes everything from the file.
func (db *DB) Clear() error {
	err := db.bolt.Update(func(tx *bolt.Tx) error {
		for _, name := range [][]byte{bucketTasks, bucketNetworks, bucketAgent} {
			if err := tx.DeleteBucket(name); err != nil {
				return err
			}
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("delete all tasks from %s: %w", db.bolt.Path(), err)
	}
	return nil
}
