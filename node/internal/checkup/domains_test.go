package checkup

import (
	"fmt"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore"
)

func TestOnlyCertificatesInTroubleCauseAlerts(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	svc := &cluster.Service{}
	svc.ID, svc.Spec.Labels = "s", map[string]string{}
	active := &cluster.Node{} // without one, nothing is ordered
	active.ID = "n"
	changes := []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(active)}
	refused := cluster.Ordering{Failure: cluster.CertificateProblem{Code: "refused", Says: "the CA refused"}}
	for name, c := range map[string]cluster.Certificate{
		"at-risk":  {Chain: []byte("c"), NotAfter: now.Add(time.Hour), Thumbprint: "t", Ordering: refused},
		"doubted":  {Thumbprint: "t", Problem: cluster.CertificateProblem{Code: "no-record", Says: "no record"}},
		"expired":  {Chain: []byte("c"), NotAfter: now},
		"missing":  {Thumbprint: "t", Ordering: refused},
		"no-email": {Problem: cluster.CertificateProblem{Code: "no-email", Says: "no address"}},
		"ordered":  {Thumbprint: "t"},
		"valid":    {Chain: []byte("c"), NotAfter: now.Add(time.Hour)},
	} {
		c.ID, c.Name = name+".example", name+".example"
		svc.Spec.Labels[cluster.LabelDomain] += c.Name + " " + c.Name + "/api "
		changes = append(changes, cluster.CreateOf(&c))
	}
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Time: now, Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	var levels, alerts string
	found := Domains(state.Snapshot(), now)
	for _, f := range found {
		levels += fmt.Sprint(f.Level, " ")
	}
	for _, p := range Problems(cluster.NewState().Snapshot(), raftstore.Status{}, found, nil) {
		if p.Subject != "quorum" {
			alerts += p.Subject + " "
		}
	}
	if levels != "warning warning failure failure warning ok ok " ||
		alerts != "domain/at-risk.example domain/expired.example domain/missing.example " {
		t.Errorf("levels %s; alerts %s", levels, alerts)
	}
}
