package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/attach"
)

// addRoutes adds the endpoints to both muxes. A GET pattern handles HEAD too. The node's socket passes all other
// requests to the engine.
func (s *Server) addRoutes() {
	var backups backupLockAPI
	for pattern, e := range map[api.Route]endpoint{
		"GET /swarm":           inspectSwarm,
		"POST /swarm/update":   takesJSON(s.updateSwarm),
		"GET /swarm/unlockkey": unlockKey,

		"GET /nodes":              listNodes,
		"GET /nodes/{id}":         inspectNode,
		"DELETE /nodes/{id}":      removeNode,
		"POST /nodes/{id}/update": takesJSON(s.updateNode),

		api.Notify:     takesJSON(setNotify),
		api.NotifyTest: testNotify,

		api.LastBackup:    showLastBackup,
		api.BackupTurn:    takesJSON(backups.take),
		api.EndBackupTurn: takesJSON(backups.end),

		api.Domains:  listDomains,
		api.DomainCA: showDomainCA,

		api.Volumes:      listVolumes,
		api.Resources:    listResources,
		api.PlanNodes:    asDryRun(takesJSON(s.dryRunNodes)),
		api.NodeWarnings: takesJSON(nodeWarnings),

		api.Stats:         showStats,
		api.ServiceSeries: showSeries(cluster.KindService, (*usage.History).Service),
		api.TaskSeries:    showSeries(cluster.KindTask, (*usage.History).Replica),
		api.NodeSeries:    showSeries(cluster.KindNode, (*usage.History).Node),

		"GET /services":              listServices,
		"POST /services/create":      takesJSON(s.createService),
		"GET /services/{id}":         inspectService,
		"POST /services/{id}/update": takesJSON(s.updateService),
		"DELETE /services/{id}":      removeService,

		"GET /tasks":      listTasks,
		"GET /tasks/{id}": inspectTask,

		api.StartTask: changesOneOff(oneoff.Start),
		api.StopTask:  changesOneOff(oneoff.Stop),

		"GET /secrets":              listSecrets,
		"POST /secrets/create":      takesJSON(createSecret),
		"GET /secrets/{id}":         inspectAs(cluster.KindSecret, objects.ClientSecret),
		"POST /secrets/{id}/update": takesJSON(updateSecret),
		"DELETE /secrets/{id}":      removeSecret,

		"GET /configs":              listConfigs,
		"POST /configs/create":      takesJSON(createConfig),
		"GET /configs/{id}":         inspectAs(cluster.KindConfig, objects.ClientConfig),
		"POST /configs/{id}/update": takesJSON(updateConfig),
		"DELETE /configs/{id}":      removeConfig,

		api.SecretContent: setContent(cluster.KindSecret),
		api.ConfigContent: setContent(cluster.KindConfig),

		api.ExplainTask:    explainTask,
		api.ExplainService: s.explainService,
		api.CheckImage:     s.checkImage,
		api.Rebalance:      s.rebalance,
		api.Plan:           asDryRun(takesJSON(s.dryRun)),
		api.Check:          takesJSON(checkObjects),
		api.BindSources:    takesJSON(locateSources),
		api.ImageVolumes:   takesJSON(imageVolumes),

		api.Stacks:        listStacks,
		api.StackAccess:   stackAccess,
		api.StackHistory:  stackHistory,
		api.BeginRelease:  takesJSON(s.beginRelease),
		api.ReportRelease: takesJSON(reportRelease),
		api.Rollouts:      s.rollouts,
		api.StackOutcome:  s.releaseOutcome,
		api.ProbeStack:    probeStack,
		api.FindCompose:   takesJSON(findCompose),
		api.ReturnVolumes: returnVolumes,
		api.RollBackStack: takesJSON(s.rollBackStack),

		api.AnonymousData:   anonymousData,
		api.ServiceVersions: serviceVersions,
		api.ServiceWarnings: serviceWarnings,
	} {
		s.handleBoth(pattern, s.forwarder.onLeader(e))
	}
	s.handleBoth("GET /services/{id}/logs", handler(s.serviceLogs))
	s.handleBoth("GET /tasks/{id}/logs", handler(s.taskLogs))
	s.handleBoth(api.StackLogs, handler(s.stackLogs))
	s.handleBoth(api.ServiceLogs, handler(s.serviceLogs))
	s.handleBoth(api.TaskLogs, handler(s.taskLogs))
	s.handleBoth(api.DomainLogs, s.forwarder.onLeaderWithoutLimit(takesJSON(domainLogs)))
	s.handleBoth(api.TaskEngine, handler(s.taskEngine))
	s.handleBoth(api.RunTask, s.forwarder.onLeaderWithoutLimit(takesJSON(runOneOff)))
	s.swarm.Handle(string(api.RelayLog), s.forwarder.onLeaderWithoutLimit(relayTaskLog))
	s.handleBoth(api.DrainImages, s.forwarder.onLeaderWithoutLimit(takesJSON(s.pullDrainImages)))
	s.handleBoth(api.TakeOver, s.forwarder.onLeaderWithoutLimit(takesJSON(takeOver)))
	s.handleBoth(api.RestoreCompose, s.forwarder.onLeaderWithoutLimit(takesJSON(restoreCompose)))
	s.handleBoth(api.UndoRestoreCompose, s.forwarder.onLeaderWithoutLimit(takesJSON(undoRestoreCompose)))
	s.handleBoth(api.RemoveVolume, s.forwarder.onLeaderWithoutLimit(takesJSON(removeVolume)))
	s.handleBoth(api.ExportVolume, s.forwarder.onLeaderWithoutLimit(exportVolume))
	s.handleBoth(api.VolumeContents, s.forwarder.onLeaderWithoutLimit(volumeContents))
	s.handleBoth(api.ImportVolume, s.forwarder.onLeaderWithoutLimit(importVolume))
	s.handleBoth(api.AuditLog, showAuditLog(s.forwarder, s.auditLog))
	s.swarm.Handle(string(api.AppendAuditLog), s.forwarder.onLeader(takesJSON(appendAuditLog)))
	s.addNodePages()
	addGrantRoutes(s)
	addTransferRoutes(s.forwarder, s.handleBoth)
	addImageRoutes(s.forwarder, s.socket, s.swarm, s.handleBoth)
	s.handleBoth(api.Record, s.forwarder.onLeaderWithoutLimit(streamFrames))
	// The socket's handlers for networks decide whether a network is the cluster's, and then send the request here.
	s.swarm.Handle("POST /networks/create", s.forwarder.onLeader(createNetwork))
	s.swarm.Handle("DELETE /networks/{id}", s.forwarder.onLeader(removeNetwork))
	containers := attach.NewProxy(s.cfg.Local, s.engine, s.cfg.ResolvConfDir)
	for pattern, h := range map[api.Route]handler{
		"GET /_ping":   s.ping,
		"GET /info":    s.info,
		"GET /version": s.version,
		"GET /events":  s.events.Serve,

		"GET /distribution/": s.inspectDistribution,

		"POST /swarm/init":   s.initSwarm,
		"POST /swarm/join":   s.joinSwarm,
		"POST /swarm/leave":  s.leaveSwarm,
		"POST /swarm/unlock": s.unlockSwarm,

		api.Backup:  s.backupCluster,
		api.Recover: s.recoverCluster,
		api.Rejoin:  s.rejoinCluster,

		api.RecoverTrial: s.recoverCluster,

		"GET /networks":         s.listNetworks,
		"GET /networks/{id}":    s.inspectNetwork,
		"POST /networks/create": s.createAnyNetwork,
		"DELETE /networks/{id}": s.removeAnyNetwork,
		"POST /networks/prune":  s.pruneNetworks,

		"GET /containers/json":           s.engine.ListContainers,
		"GET /containers/{id}/json":      s.engine.InspectContainer,
		"POST /containers/create":        containers.Create,
		"POST /networks/{id}/connect":    containers.Connect,
		"POST /networks/{id}/disconnect": containers.AfterDetach(containers.Disconnect),
		"DELETE /containers/{id}":        containers.AfterDetach(s.engine.Pass),
		"POST /containers/prune":         containers.AfterDetach(s.engine.Pass),

		api.Prefix + "/": notFoundPage,
	} {
		s.socket.Handle(string(pattern), h)
	}
	s.socket.Handle("/", s.engine)
	s.swarm.Handle("/", handler(notFoundPage))
}

func (s *Server) handleBoth(pattern api.Route, h http.Handler) {
	s.swarm.Handle(string(pattern), h)
	s.socket.Handle(string(pattern), h)
}

// takesJSON returns an endpoint that decodes the request's JSON body and passes it to e.
func takesJSON[T any](e func(Manager, http.ResponseWriter, *http.Request, T) error) endpoint {
	return func(c Manager, w http.ResponseWriter, r *http.Request) error {
		var body T
		if err := httpapi.ReadJSON(r, &body); err != nil {
			return err
		}
		return e(c, w, r, body)
	}
}

// inspectAs returns an endpoint that responds with the view of the object that the path names.
func inspectAs[T cluster.Object, V any](k cluster.Kind, view func(T) V) endpoint {
	return func(c Manager, w http.ResponseWriter, r *http.Request) error {
		_, o, err := readObject[T](r.Context(), c, k, r.PathValue("id"))
		if err != nil {
			return err
		}
		return reply(w, http.StatusOK, view(o))
	}
}

var errNoSuchPage = apierror.NoSuchRoute.Mark(apierror.New(http.StatusNotFound, "page not found"))

func notFoundPage(http.ResponseWriter, *http.Request) error { return errNoSuchPage }
