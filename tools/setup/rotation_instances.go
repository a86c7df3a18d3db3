package setup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/tools/human"
)

// checkOldLogins fails if a connected instance could not log in again after the rotation of these users' passwords.
func (c *runningCluster) checkOldLogins(users []string) error {
	instances := map[string]bool{}
	for _, report := range c.reports(nil) {
		for _, l := range report.OldLogins {
			if slices.Contains(users, l.User) {
				instances[fmt.Sprintf("client id %q of %s on %s", l.ClientID, l.User, l.Address)] = true
			}
		}
	}
	if len(instances) == 0 {
		return nil
	}
	return fmt.Errorf("the old password is still used by %s: restart these instances with their new files, or add --force",
		human.Some(slices.Sorted(maps.Keys(instances))))
}
