package journal

const (
	// A write that makes a file longer also commits the file system's metadata, which takes about three writes. So a
	// small frame at the end of a file is followed by zeros, which the next frames overwrite.
	smallFrameBytes = 64 << 10
	maxGrowthBytes  = 256 << 10
)

// files decides how the two files of a journal are used. Frames go to the active file. The other one is free, or sealed
// until its checkpoint has ended. It does no I/O, and reads no clock.
type files struct {
	capacity int64 // of each file
	// lap counts the changes of the active file.
	lap    uint64
	sealed bool
	// exist is false until both files are created, and after somebody has removed or shortened one.
	exist       bool
	used        [2]int64 // by the header and the frames of the file's latest lap
	size        [2]int64 // the bytes after `used` are zeros, or left by the lap before
	durableSize [2]int64 // less than `size` during a write, and after a failed write
	writing     [2]bool
}

// created is called when both files have only their headers, with the laps 0 and 1.
func (f *files) created() {
	header := [2]int64{blockBytes, blockBytes}
	*f = files{capacity: f.capacity, exist: true, used: header, size: header, durableSize: header}
}

// write is the place of a frame.
type write struct {
	file     int
	lap      uint64
	position int64
	// durableSize is that of the file before the write.
	durableSize int64
	bytes       int  // of the frame, and the zeros after it
	seals       bool // the former active file is full, and needs a checkpoint now
}

func (f *files) active() int { return int(f.lap % 2) }
func (f *files) other() int  { return 1 - f.active() }

// room returns the size of the largest frame that has a place now.
func (f *files) room() int {
	switch {
	case !f.exist:
		return 0
	case f.sealed:
		return int(min(f.capacity-f.used[f.active()], maxFrameBytes))
	}
	return int(min(f.capacity-blockBytes, maxFrameBytes))
}

// begin returns the place for a frame of n bytes, a multiple of blockBytes. ok is false if there is no room. Otherwise
// the caller must call end.
func (f *files) begin(n int) (w write, ok bool) {
	if n > f.room() {
		return w, false
	}
	if f.used[f.active()]+int64(n) > f.capacity {
		w.seals = f.seal()
	}
	i := f.active()
	w.file, w.lap, w.position, w.bytes = i, f.lap, f.used[i], n
	w.durableSize = f.durableSize[i]
	if end := w.position + int64(n); end > f.size[i] && n < smallFrameBytes {
		w.bytes += int(min(end, maxGrowthBytes, f.capacity-end))
	}
	f.size[i] = max(f.size[i], w.position+int64(w.bytes))
	f.writing[i] = true
	return w, true
}

// end is called after a write. n is the size of its frame, or 0 if the write has failed.
func (f *files) end(w write, n int) {
	f.used[w.file] += int64(n)
	f.writing[w.file] = false
	if n > 0 {
		f.durableSize[w.file] = max(w.durableSize, w.position+int64(w.bytes))
	}
}

// seal makes the free file the active one. It returns false if no file is free.
func (f *files) seal() bool {
	if f.sealed {
		return false
	}
	f.lap++
	f.sealed = true
	return true
}

// free is called when the sealed file has been emptied and cut to the bytes of its latest lap.
func (f *files) free() {
	i := f.other()
	f.size[i], f.used[i], f.sealed = f.used[i], blockBytes, false
}

// isUrgent reports whether the active file may be full before a checkpoint in small steps has ended.
func (f *files) isUrgent() bool { return f.used[f.active()] > f.capacity/4 }

// isEmpty reports whether both files have only their headers, so that no checkpoint is necessary.
func (f *files) isEmpty() bool {
	return f.exist && f.size == [2]int64{blockBytes, blockBytes} && !f.sealed
}
