package extensions

// FailuresTag describes the failed jobs of a share partition. In WriteShareGroupState it has their changes, and the
// response to ReadShareGroupState has it unasked. In DescribeShareGroupOffsets it is asked and answered like OutlookTag.
const FailuresTag Unbound = 1_000_341

// ReplacesTag of a partition in WriteShareGroupState means that the write contains the whole state.
const ReplacesTag Flag = 1_000_342

// ShareStateTag has the whole state of a share partition, for a copy of its queue. In DescribeShareGroupOffsets it is
// asked and answered like OutlookTag.
const ShareStateTag Unbound = 1_000_343

// redriveTag has the request of the call Redrive.
const redriveTag = 1_000_344

// BindJobChange gives its request to a call that is answered like ChangeJob.
func BindJobChange[Q any](d *Declaration, groupOf func(*Q) *string) Call[Q, JobChanged] {
	return Call[Q, JobChanged]{d, jobChangeLayout(Tag[Q]{number: d.Tag}, groupOf)}
}
