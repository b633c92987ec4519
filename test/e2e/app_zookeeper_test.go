package e2e

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

func init() {
	applications["zookeeper"] = application{
		data:           "zoo1",
		good:           edit{"compose.yml", "PURGEINTERVAL: 24", "PURGEINTERVAL: 12"},
		crash:          edit{"compose.yml", "TICK_TIME: 2000", "TICK_TIME: 2s"},
		crashPrints:    `For input string: "2s"`,
		broken:         mistakes("compose.yml", "TIME: 2000", "TIME: 2000ms", "TIME: 2sec"),
		brokenCauses:   [2]string{`For input string: "2000ms"`, `For input string: "2sec"`},
		interrupted:    connectionClosed,
		survivesBroken: true,
		oneOff:         []string{"zookeeper_zoo1", "zkCli.sh", "-server", "zoo2:2181", "ls", "/zookeeper"},
		oneOffPrints:   "[config, quota]",
		replicated:     true,
		visit: func(ctx context.Context, a *appAccess) error {
			c := zooClient{access: a, member: storeMember(a.next % 3)}
			return c.member.use(func(member int) error {
				_, err := c.session(ctx, member, zooEncode(zooExists, "/", zooNoWatch))
				return err
			})
		},
		connect: func(_ context.Context, a *appAccess) (recordClient, error) {
			return &zooClient{access: a}, nil
		},
	}
}

// The operations of ZooKeeper's protocol.
const (
	zooCreate      = 1
	zooExists      = 3
	zooGetChildren = 8
	zooSync        = 9
	zooClose       = -11
)

// zooClient opens a session for each call. It stays with one member until that fails. A record is a child of the root.
type zooClient struct {
	access *appAccess
	member storeMember
}

func (c *zooClient) write(ctx context.Context, n int) error {
	const acls, allPermissions, persistent = 1, 31, 0
	path := fmt.Sprint("/", n)
	return c.member.use(func(member int) error {
		_, err := c.session(ctx, member,
			zooEncode(zooCreate, path, "", acls, allPermissions, "world", "anyone", persistent),
			zooEncode(zooExists, path, zooNoWatch))
		return err
	})
}

// list returns the records that all members have, because writes also work while one is outside the quorum.
func (c *zooClient) list(ctx context.Context) (numbers []int, err error) {
	copies := map[int]int{}
	for member := range 3 {
		names, err := c.session(ctx, member, zooEncode(zooSync, "/"), zooEncode(zooGetChildren, "/", zooNoWatch))
		if err != nil {
			return nil, fmt.Errorf("zoo%d: %w", member+1, err)
		}
		for names = names[4:]; len(names) > 0; { // after their count, each name follows its length
			end := 4 + binary.BigEndian.Uint32(names)
			n, _ := strconv.Atoi(string(names[4:end])) // ZooKeeper's own node is no record
			names = names[end:]
			if copies[n]++; copies[n] == 3 {
				numbers = append(numbers, n)
			}
		}
	}
	return numbers, nil
}

func (c *zooClient) close() {}

// session sends the requests in a new session, and returns the body of the last response.
func (c *zooClient) session(ctx context.Context, member int, requests ...[]byte) (body []byte, err error) {
	conn, err := c.connect(ctx, member)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for i, request := range requests {
		response, err := zooExchange(ctx, conn, zooEncode(i+1, request))
		if err != nil {
			return nil, err
		}
		if code := int32(binary.BigEndian.Uint32(response[12:])); code != 0 { // after the request and transaction IDs
			return nil, fmt.Errorf("ZooKeeper's error %d", code)
		}
		body = response[16:]
	}
	_, err = zooExchange(ctx, conn, zooEncode(len(requests)+1, zooClose))
	return body, err
}

// connect waits out an election, as ZooKeeper's own clients do: a member then accepts connections, and closes them.
func (c *zooClient) connect(ctx context.Context, member int) (net.Conn, error) {
	const version, timeoutMillis = 0, 30000
	noID, noPassword := make([]byte, 8), string(make([]byte, 16))
	for {
		conn, err := c.access.dial(ctx, 2181+member)
		if err != nil {
			return nil, err
		}
		if _, err = zooExchange(ctx, conn, zooEncode(version, noID, timeoutMillis, noID, noPassword)); err == nil {
			return conn, nil
		}
		conn.Close()
		if !retry.Sleep(ctx, recordPause) {
			return nil, fmt.Errorf("no session: %w", err)
		}
	}
}

func zooExchange(ctx context.Context, conn net.Conn, request []byte) ([]byte, error) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(zooEncode(len(request), request)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	response := make([]byte, size)
	_, err := io.ReadFull(conn, response)
	return response, err
}

var zooNoWatch = []byte{0}

// zooEncode joins ints of 32 bits, strings with their lengths, and raw bytes.
func zooEncode(fields ...any) (message []byte) {
	for _, field := range fields {
		switch v := field.(type) {
		case int:
			message = binary.BigEndian.AppendUint32(message, uint32(v))
		case string:
			message = slices.Concat(message, zooEncode(len(v)), []byte(v))
		case []byte:
			message = append(message, v...)
		}
	}
	return message
}
