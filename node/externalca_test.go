package node

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// A dry run of a recovery asks no external CA for a certificate. While a client sends its backup slowly, other requests
// do not wait.
func TestRecoveryWithAnExternalCA(t *testing.T) {
	t.Parallel()
	var connections atomic.Int32
	ca := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	ca.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	ca.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	ca.StartTLS()
	defer ca.Close()
	n, key := newTestCluster(t, 1, 0).nodes[0], backup.NewRecoveryKey()
	// backUpWith returns a backup of a cluster with this external CA. rootKey may be nil.
	backUpWith := func(rootKey []byte) []byte {
		_, err := n.manager().store.Update(t.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			c := *snap.Cluster()
			c.Spec.CAConfig.ExternalCAs = []*swarm.ExternalCA{{Protocol: swarm.ExternalCAProtocolCFSSL, URL: ca.URL}}
			c.RootCAKey = rootKey
			return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.UpdateOf(&c)}}, nil
		})
		must(t, err)
		return backUp(t, n, key)
	}
	withKey := backUpWith(snapshot(t, n).Cluster().RootCAKey)
	withoutKey := backUpWith(nil)

	fresh := newNode(t)
	run(t, fresh)
	req := backup.RecoverRequest{
		FromBackup: true, Secret: key.Text(), AdvertiseAddr: "127.0.0.1", ListenAddr: freePort(t), DryRun: true,
	}
	body, send := io.Pipe()
	done := make(chan error, 1)
	var report *backup.Report
	go func() {
		var err error
		report, err = fresh.Recover(t.Context(), req, body)
		done <- err
	}()
	half := len(withoutKey) / 2
	_, err := send.Write(withoutKey[:half])
	must(t, err)
	if err := fresh.Leave(t.Context(), false); err == nil || err.Error() != apierror.NotInSwarm {
		t.Errorf("leaving meanwhile: %v", err)
	}
	_, err = send.Write(withoutKey[half:])
	must(t, err)
	must(t, send.Close())
	must(t, <-done)
	if len(report.ExternalCAs) != 1 || report.ExternalCAs[0] != ca.URL || report.HasKey {
		t.Errorf("the dry run does not report the external CA: %+v", report)
	}
	if count := connections.Load(); count != 0 {
		t.Errorf("the dry run has connected to the external CA %d times", count)
	}

	req.DryRun = false
	_, err = fresh.Recover(t.Context(), req, bytes.NewReader(withoutKey))
	if err == nil || !strings.Contains(err.Error(), "make a certificate for this manager") ||
		!strings.Contains(err.Error(), "Start that CA and let it accept this machine") {
		t.Errorf("recovering with an external CA that does not sign: %v", err)
	}
	if connections.Load() == 0 || fresh.Info().LocalNodeState != swarm.LocalNodeStateInactive {
		t.Errorf("%d connections to the external CA, and the node is %s", connections.Load(), fresh.Info().LocalNodeState)
	}
	report, err = fresh.Recover(t.Context(), req, bytes.NewReader(withKey))
	if err != nil || !report.HasKey || !strings.Contains(report.NotSigned, "external CA "+ca.URL) {
		t.Errorf("with the key of the root CA: %+v, %v", report, err)
	}
}

// newExternalCA serves the signing endpoint of an external CA. It returns the root certificate.
func newExternalCA(t *testing.T) (server *httptest.Server, root string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	rootCert := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "Example Root"},
		NotBefore:             time.Now().Add(-time.Minute),
		NotAfter:              time.Now().AddDate(5, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	rootDER, err := x509.CreateCertificate(rand.Reader, rootCert, rootCert, key.Public(), key)
	must(t, err)
	keyDER, err := x509.MarshalECPrivateKey(key)
	must(t, err)
	rootPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: rootDER})
	ca, err := identity.LoadCA(rootPEM, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}),
		identity.CAConfig{})
	must(t, err)
	serverCert := &x509.Certificate{
		SerialNumber: big.NewInt(2),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:    rootCert.NotBefore,
		NotAfter:     rootCert.NotAfter,
	}
	serverDER, err := x509.CreateCertificate(rand.Reader, serverCert, rootCert, key.Public(), key)
	must(t, err)
	server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var req struct {
			CSR     string `json:"certificate_request"`
			Subject struct {
				CN    string
				Names []struct{ O, OU string }
			}
		}
		err := json.NewDecoder(r.Body).Decode(&req)
		var signed []byte
		if err == nil {
			subject := req.Subject.Names[0]
			role := identity.Role(strings.TrimPrefix(subject.OU, "swarm-"))
			id := identity.Identity{NodeID: req.Subject.CN, ClusterID: subject.O, Role: role}
			signed, err = ca.Issue([]byte(req.CSR), id, 0)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		result := map[string]string{"certificate": string(signed)}
		_ = json.NewEncoder(w).Encode(map[string]any{"success": true, "result": result})
	}))
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{serverDER}, PrivateKey: key}},
		ClientAuth:   tls.RequireAnyClientCert,
	}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server, string(rootPEM)
}

// As in Docker, a new cluster can use an external CA from its first moment.
func TestInitWithAnExternalCA(t *testing.T) {
	t.Parallel()
	ca, root := newExternalCA(t)
	const unreachable = "https://127.0.0.1:1/sign"
	n := newNode(t)
	run(t, n)
	initWith := func(protocol swarm.ExternalCAProtocol, url, signingCert string) error {
		req := swarm.InitRequest{ListenAddr: freePort(t), AdvertiseAddr: "127.0.0.1"}
		req.Spec.CAConfig.SigningCACert = signingCert
		req.Spec.CAConfig.ExternalCAs = []*swarm.ExternalCA{{Protocol: protocol, URL: url, CACert: root}}
		_, err := n.Init(t.Context(), req)
		return err
	}
	for _, c := range []struct {
		protocol         swarm.ExternalCAProtocol
		url, signingCert string
		err              string
	}{
		{"acme", ca.URL, "", `invalid protocol: "acme"`},
		{"cfssl", unreachable, root, "there must be at least one valid, reachable external CA corresponding to the " +
			"desired CA certificate: external CA " + unreachable},
		{"cfssl", ca.URL, "nonsense", "root CA certificate"},
	} {
		err := initWith(c.protocol, c.url, c.signingCert)
		if err == nil || !strings.Contains(err.Error(), c.err) {
			t.Errorf("init with %s %s: %v", c.protocol, c.url, err)
		}
		if state := n.Info().LocalNodeState; state != swarm.LocalNodeStateInactive {
			t.Fatalf("after the refusal the node is %s", state)
		}
	}
	// Without its certificate, the external CA is only saved for a later rotation.
	must(t, initWith("cfssl", unreachable, ""))
	c := snapshot(t, n).Cluster()
	if len(c.Spec.CAConfig.ExternalCAs) != 1 || len(c.RootCAKey) == 0 || c.RootRotationInProgress {
		t.Errorf("%d external CAs, rotation in progress: %v", len(c.Spec.CAConfig.ExternalCAs), c.RootRotationInProgress)
	}

	n = newNode(t)
	run(t, n)
	must(t, initWith("CFSSL", ca.URL, root))
	c = snapshot(t, n).Cluster()
	if string(c.RootCA) != root || len(c.RootCAKey) != 0 || c.RootRotationInProgress ||
		c.Spec.CAConfig.SigningCACert != "" {
		t.Errorf("the root is\n%s, rotation in progress: %v", c.RootCA, c.RootRotationInProgress)
	}
	worker := newNode(t)
	run(t, worker)
	must(t, worker.Join(t.Context(), swarm.JoinRequest{
		ListenAddr:  freePort(t),
		RemoteAddrs: []string{n.current().state.AdvertiseAddr},
		JoinToken:   c.JoinTokens.Worker,
	}))
	awaitSession(t, n, worker)
}
