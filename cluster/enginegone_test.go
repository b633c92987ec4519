package cluster

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// The texts are written out because they are stored: rewording a constant must fail here.
func TestStoredTextsOfAGoneEngine(t *testing.T) {
	var n Node
	n.Status = swarm.NodeStatus{State: swarm.NodeStateReady, Message: "the Docker Engine does not answer"}
	var task Task
	task.Status = swarm.TaskStatus{
		State: swarm.TaskStateFailed,
		Err: "task: exit (0): the container stopped while the Docker Engine was not running; " +
			"it was probably cut short, so the task counts as failed",
	}
	if !n.EngineGone() || !task.EndedWithEngine() {
		t.Errorf("the engine is gone: %t; the task has ended with it: %t", n.EngineGone(), task.EndedWithEngine())
	}
}
