package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The values of Options.Required.
const (
	RequireFaults   = "faults"
	RequireReceipts = "receipts"
)

// checkRequired returns the reason why a finished run has tested less than the user demands, or nil.
func (t *traffic) checkRequired(required []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if missed := t.missedFaultsLocked(t.plan.all()); len(missed) > 0 && slices.Contains(required, RequireFaults) {
		return fmt.Errorf("these faults have not struck: %s; let the application work for longer", strings.Join(missed, ", "))
	}
	if !slices.Contains(required, RequireReceipts) {
		return nil
	}
	if len(t.hasReceipts) == 0 {
		return fmt.Errorf("no group has consumed a record; read in a group, and write receipts to $%s", ReceiptsVariable)
	}
	for _, name := range slices.Sorted(maps.Keys(t.hasReceipts)) {
		if !t.hasReceipts[name] {
			return fmt.Errorf(`the group %s has no receipt; append "TOPIC PARTITION OFFSET GROUP" to $%s`, name, ReceiptsVariable)
		}
	}
	return nil
}
