package node

import (
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/describe"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// overrides returns the values of the node's file that differ from a dynamic value. It leaves secrets out.
func overrides(l *describe.Layers) (out []extensions.Override) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(l.Broker)), maps.Keys(l.Cluster))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		def, known := configs.Lookup(configs.Broker, key)
		if !known || def.Sensitive {
			continue
		}
		spellings := append([]configs.Synonym{{Name: key, UnitFactor: 1}}, def.Synonyms...)
		i := slices.IndexFunc(spellings, func(s configs.Synonym) bool {
			_, isSet := l.Static.Raw(s.Name)
			return isSet
		})
		if i < 0 {
			continue
		}
		inFile := l.Static.Get(spellings[i].Name)
		o := extensions.Override{FileKey: spellings[i].Name, FileValue: configs.Format(inFile), Key: key, Value: configs.Format(l.Values.Get(key))}
		_, o.OfNode = l.Broker[key]
		if number, ok := inFile.(int32); ok {
			inFile = int64(number) * spellings[i].UnitFactor
		}
		if configs.Format(inFile) != o.Value {
			out = append(out, o)
		}
	}
	return out
}

// warnOfMinInSync is for the only dynamic value that no operator may have set: the cluster's first start stores it.
func (n *Node) warnOfMinInSync(v *configs.Values) {
	key := prop.MinInsyncReplicas
	if inFile := n.cfg.Values.Int(key); n.cfg.Values.IsSet(key) && inFile != v.Int(key) {
		n.log.Warn("min.insync.replicas in server.properties has no effect, because a dynamic config overrides it; "+
			"'gregor doctor' prints the command that changes it", zap.Int32("file", inFile), zap.Int32("effective", v.Int(key)))
	}
}
