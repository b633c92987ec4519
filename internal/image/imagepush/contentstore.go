package imagepush

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/docker/cli/cli/connhelper/commandconn"
	"github.com/docker/docker/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// This file reads single blobs from the containerd store of the user's Docker, so that "image push" can skip the layers
// that the cluster already has.

// readMethod belongs to containerd's content service. An engine offers it, read-only, beside BuildKit's own services.
const readMethod = "/containerd.services.content.v1.Content/Read"

// Blobs implements Source. It reaches the engine as buildx does, so it needs no port, and the engine may be in a
// virtual machine.
func (Docker) Blobs(ctx context.Context, read func(CopyBlob) error) error {
	engine, err := client.NewClientWithOpts(client.WithHost("http://docker"),
		client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) {
			return commandconn.New(ctx, "docker", "system", "dial-stdio")
		}))
	if err != nil {
		return fmt.Errorf("connect to Docker: %w", err)
	}
	conn, err := grpc.NewClient("passthrough:///docker", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return engine.DialHijack(ctx, "/grpc", "h2c", nil)
		}))
	if err != nil {
		return fmt.Errorf("connect to Docker: %w", err)
	}
	defer conn.Close() // this also ends the command, and a stream that was not read to its end
	return read(func(to io.Writer, digest string) error { return copyBlob(ctx, conn, to, digest) })
}

// copyBlob uses two of protobuf's own messages, whose fields have the numbers and types of containerd's: the request
// has the digest as 1, and each response has bytes as 2. That saves the modules which containerd's messages need.
func copyBlob(ctx context.Context, conn *grpc.ClientConn, to io.Writer, digest string) error {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, readMethod)
	if err == nil {
		err = stream.SendMsg(wrapperspb.String(digest))
	}
	for err == nil {
		var response anypb.Any
		if err = stream.RecvMsg(&response); err == nil {
			_, err = to.Write(response.Value)
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case status.Code(err) == codes.NotFound:
		return fmt.Errorf("blob %s %w", digest, errAbsent)
	}
	return fmt.Errorf("read blob %s: %w", digest, err)
}
