package variables

import (
	"errors"
	"io/fs"
	"path"
	"slices"
)

// defaultFolder is a volume in gregor's image.
const defaultFolder = "/var/lib/kafka/data"

// usualVolumes are the other places where people mount a volume, each with the folder for the data.
var usualVolumes = []struct{ mount, folder string }{
	{"/bitnami/kafka/data", "/bitnami/kafka/data"},
	{"/bitnami/kafka", "/bitnami/kafka/data"},
	{"/bitnami", "/bitnami/kafka/data"},
	{"/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"},
	{"/tmp/kafka-logs", "/tmp/kafka-logs"},
}

// dataFolder returns the default of log.dirs: the folder that has data, or else one on a volume that the user has mounted.
// No variable has a say, so a new variable never moves a node away from its data.
func (t *translation) dataFolder() string {
	var folders []string
	for _, v := range usualVolumes {
		if t.IsMount(v.mount) {
			folders = append(folders, v.folder)
		}
	}
	if parent := path.Dir(defaultFolder); t.IsMount(parent) && t.IsMount(defaultFolder) { // the image's own volume hides a part of the user's
		folders = append(folders, path.Join(parent, "gregor"))
	}
	folders = append(folders, defaultFolder)
	withData := slices.IndexFunc(folders, func(folder string) bool {
		_, err := t.ReadFile(path.Join(folder, "meta.properties"))
		return !errors.Is(err, fs.ErrNotExist)
	})
	return folders[max(withData, 0)]
}
