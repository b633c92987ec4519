package ingress

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// The engine masquerades what containers send to other machines. Reloading a firewall may delete these rules, and the
// engine makes them again only when it starts. The mesh does not replace them: the rules of the engine's own
// networks and those that close internal networks are gone as well. So it only detects the loss.
//
// An engine may also be configured to make no rules. Rules count as lost only if the mesh has seen some.

// sawEngineRules names a file in the run directory, which outlasts the daemon but not a boot.
const sawEngineRules = "saw-engine-rules"

// noteEngineRules records that the engine masquerades for the bridges of overlay networks, if it does.
func (m *Mesh) noteEngineRules(ctx context.Context) {
	if m.runDir == "" || m.sawEngineRules() {
		return
	}
	if has, err := m.engineRules(ctx); err == nil && has(plan.BridgeName("")) && os.MkdirAll(m.runDir, 0o700) == nil {
		_ = os.WriteFile(filepath.Join(m.runDir, sawEngineRules), nil, 0o600) // the next check tries again
	}
}

// forgetEngineRules reverts noteEngineRules.
func (m *Mesh) forgetEngineRules() error {
	if !m.sawEngineRules() {
		return nil
	}
	defer os.Remove(m.runDir) // fails while the directory has other files
	return os.Remove(filepath.Join(m.runDir, sawEngineRules))
}

func (m *Mesh) sawEngineRules() bool {
	_, err := os.Stat(filepath.Join(m.runDir, sawEngineRules))
	return m.runDir != "" && err == nil
}

// engineRules returns a function that reports whether the engine has rules for a bridge with a given name prefix.
func (m *Mesh) engineRules(ctx context.Context) (has func(bridge string) bool, err error) {
	if found, err := nft.HasEngineTable(); found || err != nil {
		return func(string) bool { return found }, err
	}
	list, err := m.firewall.list(ctx, iptablesChain{"nat", "POSTROUTING"})
	return func(bridge string) bool { return strings.Contains(list, "! -o "+bridge) }, err
}

// EngineLostRules reports whether containers cannot reach the internet, because the engine's firewall rules were
// deleted. In doubt it returns false.
func (m *Mesh) EngineLostRules(ctx context.Context) bool {
	if !m.sawEngineRules() {
		return false
	}
	before := m.nonInternalBridges()
	has, err := m.engineRules(ctx)
	return err == nil && slices.ContainsFunc(m.nonInternalBridges(), func(bridge string) bool {
		return !has(bridge) && slices.Contains(before, bridge) // networks come and go meanwhile
	})
}

func (m *Mesh) nonInternalBridges() (bridges []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range m.want.Overlays {
		if !o.Internal {
			bridges = append(bridges, o.Bridge)
		}
	}
	return bridges
}
