package node

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A node must admit nobody whom Apache Kafka would keep out, so it does not start with a restriction that it cannot
// enforce. Only a restriction in the stored dynamic configuration does not stop a node that has run gregor, because the
// node must run to learn that the value was deleted. The node logs such a restriction as an error, and doctor reports it.

// CheckRestrictions returns the error with which Start would refuse the restrictions of a configuration, and those
// that Start would only log. The warnings also name expired revocation lists. It changes no file.
func CheckRestrictions(o Options) (warnings []string, _ error) {
	o = o.withDefaults()
	if certs, _, err := loadCertificates(o.Config, o.FS, o.Log.Logger); err == nil { // CheckSecurity reports the error
		warnings = certs.revocationWarnings()
	}
	if err := refuseUnenforced(o.Config, o.FS); err != nil {
		return warnings, err
	}
	return append(warnings, unenforcedWithStored(o.Config, o.FS)...), nil
}

// refuseUnenforced is the check of Start.
func refuseUnenforced(cfg *config.Node, fsys vfs.FS) error {
	has := func(name string) bool {
		_, err := fsys.Stat(filepath.Join(cfg.MetadataDir, format.MetadataFolder, name))
		return err == nil
	}
	if hasRunGregor := has(privatefile.HighWatermark) || has(privatefile.LastCommitted); hasRunGregor {
		return asErrors(cfg.Unenforced(cfg.Values, nil))
	}
	return errors.Join(asErrors(unenforcedWithStored(cfg, fsys)), checkStoredSecurity(cfg, fsys))
}

// checkStoredSecurity returns an error if the stored TLS or SASL settings cannot be used. The node would fall back to
// those of its file, which may admit more clients.
func checkStoredSecurity(cfg *config.Node, fsys vfs.FS) error {
	isAboutSecurity := func(key string) bool { return isTLSKey(key) || strings.Contains(key, "sasl.") }
	img, last := readStoredConfig(cfg, fsys, isAboutSecurity)
	if last == ids.NoOffset {
		return nil
	}
	withStored := *cfg
	withStored.Values = withStoredConfig(cfg, img)
	if err := CheckSecurity(&withStored); err != nil {
		return fmt.Errorf("with the dynamic configuration of node %d, which you can change while Apache Kafka runs: %w",
			cfg.ID, err)
	}
	return nil
}

func unenforcedWithStored(cfg *config.Node, fsys vfs.FS) []string {
	img, _ := readStoredConfig(cfg, fsys, func(string) bool { return true })
	return cfg.Unenforced(withStoredConfig(cfg, img), ownDynamicConfig(cfg, img))
}

func ownDynamicConfig(cfg *config.Node, img *image.Image) map[string]string {
	return img.Configs.Of(image.Resource{Type: image.BrokerResource, Name: strconv.Itoa(int(cfg.ID))})
}

func asErrors(lines []string) error {
	var errs []error
	for _, line := range lines {
		errs = append(errs, errors.New(line))
	}
	return errors.Join(errs...)
}

// restrictions has the restrictions in a running node's configuration that it does not enforce.
type restrictions struct {
	lines  atomic.Pointer[[]string]
	stored map[string]string // the dynamic configuration that lines describes; only the publisher uses it
}

// logUnenforced finds the restrictions of a configuration, and logs those that are new.
func (n *Node) logUnenforced(v *configs.Values) {
	lines := n.cfg.Unenforced(v, n.restrictions.stored)
	before := n.restrictions.lines.Swap(&lines)
	for _, line := range lines {
		if before == nil || !slices.Contains(*before, line) {
			n.log.Error(line)
		}
	}
}

// watchRestrictions returns a publisher that calls first, which updates the live configuration, and then logUnenforced.
func (n *Node) watchRestrictions(first image.Publisher) image.Publisher {
	return func(d *image.Delta, img *image.Image) {
		first(d, img)
		if stored := ownDynamicConfig(n.cfg, img); !maps.Equal(stored, n.restrictions.stored) {
			n.restrictions.stored = stored
			n.logUnenforced(n.liveConfig.Now())
		}
	}
}

// refuseNewlyUnenforced returns an error if a dynamic change adds a restriction that the node would not enforce.
func (n *Node) refuseNewlyUnenforced(v *configs.Values) error {
	isKnown := func(line string) bool { return slices.Contains(*n.restrictions.lines.Load(), line) }
	return asErrors(slices.DeleteFunc(n.cfg.Unenforced(v, nil), isKnown))
}

// unenforced returns the lines for doctor. Kafka also ignores the ACLs without an authorizer, so they stop no node.
func (n *Node) unenforced() []string {
	lines := slices.Clone(*n.restrictions.lines.Load())
	if n.cfg.Broker && n.authorizer == nil && n.controller.Image().ACLs.Len() > 0 {
		lines = append(lines, "the cluster stores ACLs, but this broker has no authorizer, so every client has full "+
			"access: set authorizer.class.name="+config.StandardAuthorizer+" and super.users")
	}
	return lines
}
