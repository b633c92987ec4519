package engineapi

import (
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/health/notify"
)

// setNotify sets or removes the webhook URL to which alerts are sent.
func setNotify(c Manager, w http.ResponseWriter, r *http.Request, req api.NotifyRequest) (err error) {
	if req.URL != "" {
		if req.URL, err = notify.CleanURL(req.URL); err != nil {
			return apierror.InvalidSetting.Mark(apierror.BadRequest("%v", err))
		}
	}
	_, err = c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		txn := &cluster.Txn{Time: time.Now()}
		switch old := snap.Notifier(); {
		case old == nil && req.URL != "":
			txn.Changes = append(txn.Changes, cluster.CreateOf(&cluster.Notifier{ID: cluster.NotifierID, URL: req.URL}))
		case old == nil, old.URL == req.URL:
		case req.URL == "":
			txn.Changes = append(txn.Changes, cluster.RemoveOf(old))
		default: // drop the stored alerts, so that the new webhook is sent the current problems
			txn.Changes = append(txn.Changes, cluster.UpdateOf(&cluster.Notifier{ID: old.ID, Meta: old.Meta, URL: req.URL}))
		}
		return txn, nil
	})
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, api.NotifyResponse{Receiver: notify.Receiver(req.URL), Form: notify.Form(req.URL)})
}

// testNotify sends a test message from the leader, which also sends the real ones.
func testNotify(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	n := snap.Notifier()
	if n == nil {
		return apierror.Conflict("notifications are not configured; " +
			"set a webhook with 'miniswarm update --notify URL'")
	}
	if err := notify.Post(r.Context(), nil, n.URL, notify.TestMessage(snap.Cluster().ID, time.Now())); err != nil {
		return apierror.New(http.StatusFailedDependency, "%v; check the URL, and that the managers reach it", err)
	}
	return reply(w, http.StatusOK, api.NotifyResponse{Receiver: notify.Receiver(n.URL), Form: notify.Form(n.URL)})
}
