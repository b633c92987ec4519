package checkup

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/plural"
	"github.com/miniswarm/miniswarm/internal/https/certificates"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// Domains finds the names that have no valid certificate, or will soon have none. It says nothing about a cluster
// without domains.
func Domains(snap *cluster.Snapshot, now time.Time) (found []doctor.Finding) {
	const check = "domains"
	valid := 0
	for _, d := range certificates.Names(snap, now) {
		subject, expires := "domain/"+d.Name, d.Expires.UTC().Format(time.DateOnly)
		switch {
		case d.State == api.DomainValid:
			valid++
		case d.State == api.DomainPending && d.Says == "":
			found = append(found, doctor.Note(check, "the certificate of %s is being ordered", d.Name))
		case d.State == api.DomainPending: // only the leader's own check has failed, which is no reason for an alert
			found = append(found, doctor.Bad(check, d.Cure, "%s has no certificate yet: %s", d.Name, d.Says))
		case d.State == api.DomainAtRisk:
			found = append(found, doctor.Bad(check, d.Cure, "the certificate of %s ends on %s, and no other follows: %s",
				d.Name, expires, d.Says).About(subject).At(d.ServiceID))
		case d.State == api.DomainExpired:
			found = append(found, doctor.Broken(check, d.Cure, "the certificate of %s expired on %s: %s", d.Name, expires,
				d.Says).About(subject).At(d.ServiceID))
		case certificates.LacksEmail(d): // a proxy in front may have the certificate
			found = append(found, doctor.Bad(check, d.Cure, "%s has no certificate: %s", d.Name, d.Says))
		default:
			found = append(found, doctor.Broken(check, d.Cure, "%s has no certificate: %s", d.Name, d.Says).
				About(subject).At(d.ServiceID))
		}
	}
	if valid > 0 {
		found = append(found, doctor.Good(check, "%s with a valid certificate", plural.Count(valid, "name")))
	}
	return found
}
