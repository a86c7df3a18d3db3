package node

import (
	"maps"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

const plainLoginSuffix = ".plain.sasl.jaas.config"

// revisionOf returns the revision of a login module, or 0 if it has none.
func revisionOf(module string) (int, error) {
	m, err := sasl.ParseJAAS(module)
	revision, _ := strconv.Atoi(m.Options[sasl.RevisionOption])
	return revision, err
}

// readRevisions applies the PLAIN logins whose revision has risen in the node's file. Other edits of a login wait for
// a restart, as in Kafka, because an operator may be preparing the files for a restart of all nodes.
func (l *listenerLogins) readRevisions(read func() (map[string]string, error)) {
	isPlainLogin := func(key string) bool { return strings.HasSuffix(key, plainLoginSuffix) }
	inUse := l.node.Values.Props()
	maps.DeleteFunc(inUse, func(key, _ string) bool { return !isPlainLogin(key) })
	if read == nil || len(inUse) == 0 {
		return
	}
	inFile, err := read()
	if err == nil {
		maps.DeleteFunc(inFile, func(key, _ string) bool { return !isPlainLogin(key) })
		inFile, err = l.node.Providers.ExpandPasswords(inFile)
	}
	l.reloading.Lock()
	defer l.reloading.Unlock()
	if err != nil && !l.isFileUnreadable {
		l.log.Warn("Cannot reload server.properties; the current SASL credentials remain in use", zap.Error(err))
	}
	l.isFileUnreadable = err != nil
	if err != nil {
		return
	}
	maps.Copy(inUse, l.revised)
	hasChanged, isOutdated := false, false
	for key, module := range inUse {
		present, _ := revisionOf(module)
		switch next, err := revisionOf(inFile[key]); {
		case err != nil: // a file that is still being copied lacks the module, or the semicolon at its end
		case next < present:
			isOutdated = true
		case next > present:
			l.log.Info("Loaded new SASL credentials from server.properties",
				zap.String("key", key), zap.Int("revision", next))
			l.revised[key] = inFile[key]
			hasChanged = true
		}
	}
	if wasOutdated := l.isFileOutdated.Swap(isOutdated); isOutdated && !wasOutdated {
		l.log.Warn("server.properties has outdated SASL credentials: replace the file before the node restarts")
	}
	if hasChanged {
		l.rebuild()
	}
}

// withRevisions returns the configuration with the revised logins, except those that a dynamic value overrides.
func (l *listenerLogins) withRevisions(v *configs.Values) *configs.Values {
	revised := maps.Clone(l.revised)
	maps.DeleteFunc(revised, func(key, _ string) bool {
		atStart, _ := l.node.Values.Raw(key)
		now, _ := v.Raw(key)
		return now != atStart
	})
	return v.Overlay(revised)
}

// revision returns the label of the PLAIN login that a listener uses, or "".
func (l *listenerLogins) revision(listener string) string {
	revision, _ := revisionOf(l.current.Load().props["listener.name."+strings.ToLower(listener)+plainLoginSuffix])
	if revision == 0 {
		return ""
	}
	return strconv.Itoa(revision)
}
