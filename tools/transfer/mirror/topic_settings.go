package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// settingsOf returns the own settings of a copy, and names each value that differs from the source's.
func (m *Mirror) settingsOf(name string, from transfer.Settings) map[string]string {
	destination := m.destination.Load()
	translated, notes := destination.Translate(from)
	for _, note := range notes {
		m.notice(name+" "+note, "%s: %s", name, note)
	}
	settings := map[string]string{}
	maps.Copy(settings, translated)
	maps.Copy(settings, m.Settings)
	transfer.KeepLettersPrivate(from.Own, settings)
	for _, note := range destination.OtherDefaults(from, settings) {
		m.notice(note, "%s", note)
	}
	return settings
}

// hasOtherDefaults reports whether the destination's brokers have got other defaults since the mirror has read them.
func (m *Mirror) hasOtherDefaults(copies map[string]transfer.Settings) bool {
	known := m.destination.Load().Defaults
	for _, s := range copies {
		for key, value := range s.Inherited {
			if usual, isKnown := known[key]; isKnown && usual != value {
				return true
			}
		}
	}
	return false
}

// compareSettings returns the edits that make the copies' own settings equal to those of their sources.
func (m *Mirror) compareSettings(ctx context.Context, pairs []*pair) (edits []config.Edit, first error) {
	sources := transfer.ReadSettings(ctx, m.Source.Client, namesOf(pairs))
	copies := transfer.ReadSettings(ctx, m.Destination.Client, namesOf(pairs))
	if m.hasOtherDefaults(copies) {
		first = m.readDestination(ctx)
	}
	for _, p := range pairs {
		if err := cmp.Or(sources[p.name].Err, copies[p.name].Err); err != nil {
			first = cmp.Or(first, fmt.Errorf("%s: %w", p.name, err))
			continue
		}
		e := editOf(p.name, p.copy.closedFor)
		e.Set, e.Remove = settingsChange(copies[p.name].Own, m.settingsOf(p.name, sources[p.name]))
		if len(e.Set)+len(e.Remove) > 0 {
			edits = append(edits, e)
		}
	}
	return edits, first
}

func keysOf(e config.Edit) string {
	return strings.Join(slices.Concat(slices.Sorted(maps.Keys(e.Set)), e.Remove), ", ")
}

func (m *Mirror) followSettings(ctx context.Context, pairs []*pair) error {
	edits, first := m.compareSettings(ctx, pairs)
	results := alterAll(ctx, m.Destination.Client, edits)
	for _, e := range edits {
		if err := results[e.Name]; err != nil {
			first = cmp.Or(first, fmt.Errorf("%s: %w", e.Name, err))
			continue
		}
		m.Notice(fmt.Sprintf("%s: changed %s as on the source", e.Name, keysOf(e)))
	}
	return first
}

// settingsChange keeps the keys that close the topic and protect its letters, and the throttles of the destination's own moves. A copy also
// keeps its tiered storage, because some records may exist only there.
func settingsChange(present, wanted map[string]string) (set map[string]string, remove []string) {
	set = maps.Clone(wanted)
	maps.DeleteFunc(set, func(key, value string) bool {
		old, has := present[key]
		return has && old == value
	})
	keepsTiers := tiered.IsTiered(present) && !tiered.IsTiered(wanted)
	if keepsTiers {
		maps.DeleteFunc(set, func(key, _ string) bool { return transfer.IsTierSetting(key) })
	}
	for _, key := range slices.Sorted(maps.Keys(present)) {
		isGuard := key == closingKey || key == prop.GregorDeadLettersPrivate.Name()
		isOwn := isGuard || strings.HasSuffix(key, ".throttled.replicas") || keepsTiers && transfer.IsTierSetting(key)
		if _, isWanted := wanted[key]; !isWanted && !isOwn {
			remove = append(remove, key)
		}
	}
	return set, remove
}
