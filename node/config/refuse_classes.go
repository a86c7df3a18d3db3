package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// refuseClasses returns an error for each Java class that would refuse clients, or that stores data.
// Without the class, the node would allow more than the operator intends, or would not find the data.
func (n *Node) refuseClasses() error {
	var errs []error
	refuse := func(key prop.String, value, effect string) {
		errs = append(errs, fmt.Errorf("%s: %s: gregor cannot load Java classes, and %s: remove the key to accept this", key, value, effect))
	}
	persister := prop.GroupSharePersisterClassName
	if class := n.Values.String(persister); class != "" && n.Broker && !strings.HasPrefix(class, "org.apache.kafka.server.share.persister.") {
		refuse(persister, class, "share groups would lose the state that this class has stored")
	}
	manager := prop.RemoteLogMetadataManagerClassName
	if d, _ := configs.Lookup(configs.Broker, manager.Name()); n.Broker && n.Values.HasRemoteStore() && n.Values.String(manager) != *d.Default {
		refuse(manager, n.Values.String(manager), "tiered topics would lose the remote segments that this class has recorded")
	}
	for _, e := range slices.Concat(n.Listeners, n.ControllerListeners) {
		for _, line := range foreignTLSClasses(n.Values, e) {
			errs = append(errs, errors.New(line))
		}
	}
	return errors.Join(errs...)
}

// foreignTLSClasses returns a line for each class of a third party that would check the certificates of a listener.
func foreignTLSClasses(all *configs.Values, e configs.Endpoint) (lines []string) {
	if !strings.HasSuffix(e.Protocol, "SSL") {
		return nil
	}
	v := all.Listener(e.Name)
	add := func(key prop.String) {
		lines = append(lines, classNotEnforced(nameOnListener(all, e, key), key, v.String(key)+" on listener "+e.Name))
	}
	const standardFactory = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"
	if class := v.String(prop.SSLEngineFactoryClass); class != "" && class != standardFactory {
		add(prop.SSLEngineFactoryClass)
	}
	if !slices.Contains(standardTrustManagers, strings.ToUpper(v.String(prop.SSLTrustmanagerAlgorithm))) {
		add(prop.SSLTrustmanagerAlgorithm)
	}
	return lines
}

// standardTrustManagers are the names of the JDK's own algorithms, which check certificates as gregor does.
var standardTrustManagers = []string{"", "PKIX", "SUNPKIX", "X509", "X.509", "SUNX509", "IBMX509", "IBMPKIX"}

// checkRemoteStorage returns a warning for settings of tiered storage that have no effect, or that lose segments.
func checkRemoteStorage(v *configs.Values) []string {
	switch retention, set := v.RemoteMetadataSetting(configs.RemoteMetadataRetentionMs); {
	case !slices.Contains(v.List(prop.ProcessRoles), "broker"):
	case v.RemoteStorageEnabled() && !v.HasRemoteStore():
		return []string{"remote.log.storage.system.enable=true names no store, so this broker serves no tiered topic: set gregor.remote.storage.url"}
	case !v.RemoteStorageEnabled() && v.String(prop.GregorRemoteStorageURL) != "":
		return []string{"gregor.remote.storage.url is ignored, because remote.log.storage.system.enable is false"}
	case v.HasRemoteStore() && set && retention >= 0:
		return []string{v.RemoteMetadataKey(configs.RemoteMetadataRetentionMs) + ": remote segments that are older than this cannot be read or deleted: remove the key"}
	}
	return nil
}
