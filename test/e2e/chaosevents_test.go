package e2e

import "context"

// chaosKind is a kind of event.
type chaosKind struct {
	play   func(*chaos, context.Context, chaosEvent) error
	params [][]string // the choices for each argument
	weight int        // how often scripts have it

	command   bool // it runs a miniswarm command, which can be interrupted
	lasts     bool // it has a duration
	fault     bool // it is no planned change, so requests may fail
	alone     bool // it overlaps no other event
	notBeside []string
}

var chaosKinds map[string]chaosKind

// The events refer to the table, so it cannot be initialized where it is declared.
func init() {
	type params = [][]string
	host, hostOrAll := params{chaosHosts}, params{{"vm1", "vm2", "vm3", "all"}}
	service := params{chaosServices()}
	chaosKinds = map[string]chaosKind{
		"release": {play: (*chaos).release, weight: 8, command: true, params: params{{"site", "prime", "ledgers", "all"}}},
		"broken": {play: (*chaos).brokenRelease, weight: 4, command: true,
			params: params{{"crash", "errors", "migration", "image", "ledgers"}, {"stay", "rollback"}}},
		"rollback": {play: (*chaos).rollback, weight: 3, command: true},
		"scale": {play: (*chaos).scale, weight: 3, command: true,
			params: params{{"site", "prime"}, {"2", "3", "5", "6"}}},
		"rebalance": {play: (*chaos).rebalance, weight: 2, command: true},
		"drain": {play: (*chaos).drain, weight: 4, command: true, notBeside: []string{"drain"},
			params: params{chaosHosts, {"move-volumes", "keep-volumes"}}},
		"move": {play: (*chaos).move, weight: 6, command: true,
			params: params{ledgerNames(), chaosHosts}},
		// In a script that begins with this event, vm1 is the only manager.
		"workers": {alone: true},
		// A script that begins with this event deploys on a single server, and only then adds the others.
		"grow": {alone: true},
		// A script with this event has delay and loss between the hosts from its beginning.
		"lossy-network": {alone: true},
		// In a script with this event, container traffic uses the hosts' public addresses.
		"public":  {alone: true},
		"upgrade": {play: (*chaos).rollingUpgrade},

		"new-image": {play: (*chaos).newImage, weight: 4, command: true,
			params: params{{"with-volume", "without-volume"}}},
		"scale-ledger": {play: (*chaos).scaleLedger, weight: 5, command: true, alone: true,
			params: params{{"anonymous", "declared"}, {"healthy", "crashed"}}},
		"rename": {play: (*chaos).rename, weight: 5, command: true, alone: true, params: params{ledgerNames()}},
		"failover": {play: (*chaos).failOver, weight: 6, command: true, alone: true, fault: true,
			params: params{ledgerNames(), chaosHosts, {"power-cut", "force"}}},

		"backup": {play: (*chaos).makeBackup, weight: 3, command: true},
		"restore": {play: (*chaos).restoreVolume, weight: 2, command: true, alone: true,
			params: params{ledgerNames()}},
		"recover":        {play: (*chaos).recoverAll, weight: 2, command: true, alone: true, fault: true},
		"recover-quorum": {play: (*chaos).recoverQuorum, weight: 2, command: true, alone: true, fault: true},

		"reboot":         {play: (*chaos).reboot, weight: 3, fault: true, lasts: true, params: hostOrAll},
		"power-cut":      {play: (*chaos).powerCut, weight: 5, fault: true, lasts: true, params: hostOrAll},
		"freeze":         {play: (*chaos).freeze, weight: 8, fault: true, lasts: true, params: host},
		"cut":            {play: (*chaos).cut, weight: 7, fault: true, lasts: true, params: host},
		"partition":      {play: (*chaos).partition, weight: 4, fault: true, lasts: true, params: host},
		"gap":            {play: (*chaos).gap, weight: 5, fault: true, lasts: true, alone: true, params: host},
		"restart-daemon": {play: (*chaos).restartDaemon, weight: 2, params: host},
		"kill-daemon":    {play: (*chaos).killDaemon, weight: 2, fault: true, lasts: true, params: host},
		"restart-engine": {play: (*chaos).restartEngine, weight: 2, fault: true, lasts: true, params: host},
		"kill-engine":    {play: (*chaos).killEngine, weight: 1, fault: true, lasts: true, params: host},

		"overload": {play: (*chaos).overload, weight: 4, fault: true, lasts: true, params: params{{"site", "prime"}}},
		"slow-disk": {play: (*chaos).slowDisk, weight: 4, command: true, lasts: true,
			params: params{hostOrAll[0], {"100ms", "500ms", "2.5s"}}},
		// A backup would bring its service back. The last release starts replicas that do not fit.
		"overscale": {play: (*chaos).overscale, weight: 4, command: true, lasts: true,
			notBeside: []string{"overscale", "backup", "upgrade"}},

		"docker-restart": {play: (*chaos).dockerRestart, weight: 2, fault: true, params: service},
		"docker-stop":    {play: (*chaos).dockerStop, weight: 2, fault: true, lasts: true, params: service},
		"docker-rm":      {play: (*chaos).dockerRemove, weight: 2, fault: true, params: service},
		"docker-prune":   {play: (*chaos).dockerPrune, weight: 2, fault: true, params: host},
	}
}
