package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
)

// Leave removes everything that this node has from the cluster: the proxy, containers, their files, networks, the
// images that the cluster keeps, the logs of removed tasks, and the task database. Run must have ended.
//
// Leave needs the engine, and waits for it until ctx ends. The error names what could not be removed; Leave may be
// called again. The files of secrets are removed in any case. Containers that still run keep the files that they have
// open.
func (a *Agent) Leave(ctx context.Context) error {
	var err, proxyErr error
	if a.cfg.Proxy != nil {
		proxyErr = a.cfg.Proxy.Remove(ctx)
	}
	for {
		err = a.removeAll(ctx)
		if !errors.Is(err, engineclient.ErrUnavailable) || !retry.Sleep(ctx, maxRetry) {
			break
		}
	}
	if err == nil && a.Leader() != "" {
		a.announceLeave(ctx)
	}
	if a.pulled != nil && err == nil {
		a.pulled.Leave(ctx)
	}
	if a.cfg.Files != nil {
		err = errors.Join(err, a.cfg.Files.Close())
	}
	if rmErr := a.logRetainer.store.RemoveAll(); rmErr != nil {
		err = errors.Join(err, fmt.Errorf("remove the logs of removed tasks: %w", rmErr))
	}
	rmErr := os.Remove(filepath.Join(a.cfg.StateDir, databaseName))
	if rmErr != nil && !errors.Is(rmErr, fs.ErrNotExist) {
		err = errors.Join(err, fmt.Errorf("remove the task database: %w", rmErr))
	}
	return errors.Join(err, proxyErr)
}

// announceLeave tells the leader that this node's tasks have ended. If that fails, the node only looks failed.
func (a *Agent) announceLeave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderconn.Timeout)
	defer cancel()
	conn, err := a.connect(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(leaderconn.Timeout))
	if json.NewEncoder(conn).Encode(protocol.FromAgent{Left: a.cfg.Instance}) == nil {
		_, _ = io.Copy(io.Discard, conn) // until the leader has stored it
	}
}

// removeAll removes the containers and networks of this node from the engine.
func (a *Agent) removeAll(ctx context.Context) error {
	list, err := a.cfg.Engine.List(ctx, engineclient.LabelNodeID, a.cfg.NodeID)
	if err != nil {
		return fmt.Errorf("list containers of this node: %w", err)
	}
	if err := removeContainers(ctx, a.logRetainer.Engine, list, a.log); err != nil {
		return err
	}
	if a.worker.replicas != nil {
		if err := a.worker.replicas.Leave(ctx); err != nil {
			return fmt.Errorf("remove the replica volumes without data: %w", err)
		}
	}
	if err := a.project.Remove(a.project.Tasks()...); err != nil {
		return fmt.Errorf("remove the projects' files: %w", err)
	}
	if err := os.RemoveAll(a.cleaner.hosts.Dir()); err != nil {
		return fmt.Errorf("remove the hosts files of containers: %w", err)
	}
	if err := a.attached.disconnectAll(ctx, a.cfg.NodeID); err != nil {
		return err
	}
	return errors.Join(a.networks.Keep(ctx, func(string) bool { return false }), a.networks.PruneLocal(ctx))
}
