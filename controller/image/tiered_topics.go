package image

import "strings"

// HasTieredTopic reports whether any topic has remote storage.
func (c *Configs) HasTieredTopic() (found bool) {
	c.EachOf(TopicResource, func(_ string, values map[string]string) {
		found = found || strings.EqualFold(strings.TrimSpace(values["remote.storage.enable"]), "true")
	})
	return found
}
