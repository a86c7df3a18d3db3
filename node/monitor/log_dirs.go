package monitor

import "github.com/gregorbroker/gregor/storage/logdir"

// LogDirs returns the metrics of the online log directories. It reads only what their periodic work has stored, so a
// disk that hangs does not delay a scrape.
func LogDirs(online func() []*logdir.Dir) Source {
	return func(p *Page) {
		for _, d := range online() {
			dir := Label{"directory", d.Path}
			if free, total := d.LastSpace(); total > 0 {
				p.Own("gregor_log_directory_free_bytes", "Free space on the file system of a log directory, read every second. It includes the reserve, and deleted topics that can return.", float64(free), dir)
				p.Own("gregor_log_directory_total_bytes", "Size of the file system of a log directory.", float64(total), dir)
			}
			strays := d.Strays()
			p.Own("gregor_log_directory_stray_folders", "Directories that the broker has set aside and that may have records. It deletes only those whose records the leader has.", float64(strays.Folders), dir)
			p.Own("gregor_log_directory_stray_bytes", "Size of the stray directories in a log directory.", float64(strays.Bytes), dir)
		}
	}
}
