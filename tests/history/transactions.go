package history

// Transaction is what a producer knows about one of its transactions.
type Transaction struct {
	// Outcome is OK if the server confirmed the commit to the producer. It is Failed if the producer never
	// asked for a commit.
	Outcome Outcome
	// Values are the records that the producer has sent to all partitions. If the producer asked for a
	// commit, all of them were acknowledged.
	Values []Value
}

// CheckTransactions compares transactions with the values that a read_committed consumer has
// read from all partitions after the last transaction ended. It reports:
//
//   - aborted-read: a record of an aborted transaction was read
//   - lost-txn: a record of a committed transaction was not read
//   - torn-txn: some records of a transaction with an unknown outcome were read, and others not
//   - duplicate: a record was read twice
//   - phantom: a record was read that is in no transaction of the list
func CheckTransactions(where string, list []Transaction, committed []Value) []Violation {
	f := findings{where: where}
	seen := make(map[Value]int, len(committed))
	for _, v := range committed {
		if seen[v]++; seen[v] == 2 {
			f.add("duplicate", "%v", v)
		}
	}
	known := make(map[Value]bool, len(committed))
	for _, t := range list {
		var read, missing []Value
		for _, v := range t.Values {
			known[v] = true
			if seen[v] > 0 {
				read = append(read, v)
			} else {
				missing = append(missing, v)
			}
		}
		switch {
		case t.Outcome == Failed && len(read) > 0:
			f.add("aborted-read", "%v", read)
		case t.Outcome == OK && len(missing) > 0:
			f.add("lost-txn", "%v", missing)
		case len(read) > 0 && len(missing) > 0:
			f.add("torn-txn", "%v were read and %v were not", read, missing)
		}
	}
	for _, v := range committed {
		if !known[v] {
			f.add("phantom", "%v", v)
		}
	}
	return f.violations()
}

// CheckProducerOrder checks the values that a consumer has read from one partition. It reports the violation
// reordered: a record follows a record that its producer sent later.
func CheckProducerOrder(where string, read []Value) []Violation {
	f := findings{where: where}
	last := map[int32]Value{}
	for _, v := range read {
		if before, some := last[v.Producer]; some && v.N < before.N {
			f.add("reordered", "%v was read after %v", v, before)
		}
		last[v.Producer] = v
	}
	return f.violations()
}
