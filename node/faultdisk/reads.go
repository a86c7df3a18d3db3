package faultdisk

// Read is an operation that needs the device if the kernel's caches are cold.
type Read struct {
	Op    string // open, stat, readdir or read
	Name  string
	Bytes int // of a read
}

// ObserveReads makes the disk call f for each later Read. The calls may be concurrent.
func (d *Disk) ObserveReads(f func(Read)) { d.observer.Store(&f) }

func (d *Disk) observe(op, name string, bytes int) {
	if f := d.observer.Load(); f != nil {
		(*f)(Read{op, name, bytes})
	}
}
