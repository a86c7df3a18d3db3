package logdir

import "github.com/gregorbroker/gregor/storage/partlog"

// SpaceLevel returns who may append to the logs of the directory. It does no I/O.
func (d *Dir) SpaceLevel() partlog.SpaceLevel { return d.space.Level() }
