package volumecopy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// PathPull is where a node takes an [Image]. It answers 204 when it has the image, and 422 if it cannot get it.
const PathPull = "/pull-image"

// Image is an image with the credentials of its service.
type Image struct{ Name, Auth string }

// PullImage makes a node get an image as it would for a task.
func (c Client) PullImage(ctx context.Context, node string, image Image) error {
	conn, err := c.Dial(ctx, node)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	body, _ := json.Marshal(image) // strings cannot fail
	post, _ := http.NewRequest(http.MethodPost, "http://node"+PathPull, bytes.NewReader(body))
	var resp *http.Response
	if err = post.Write(conn); err == nil {
		resp, err = http.ReadResponse(bufio.NewReader(conn), post)
	}
	if err != nil {
		return fmt.Errorf("the node did not answer: %w", err)
	}
	defer resp.Body.Close()
	const maxText = 4096
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxText)) // the status says enough
	switch why := strings.TrimSpace(string(text)); resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusUnprocessableEntity:
		return &Refusal{Node: node, Code: Failed, Message: why}
	default:
		return fmt.Errorf("the node answered %s: %s", resp.Status, why)
	}
}
