package commands

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Two transactions are open in one partition. gregor txn must show that the older one blocks more
// records, and abort only the transaction that is named.
func TestTransactionCommands(t *testing.T) {
	t.Parallel()
	b := rig.StartBroker(t, "transaction.state.log.min.isr=1")
	if err := b.Create("t", 1, 1); err != nil {
		t.Fatal(err)
	}
	run := func(line string, code int, want string) {
		t.Helper()
		got := rig.Launch(t, append(strings.Fields(line), "-b", b.Address)...).AwaitExit(code)
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("gregor %s printed\n%s\nwant %s", line, got, want)
		}
	}
	for _, id := range []string{"older", "newer"} {
		cl, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	run("txn list", 0, `(?s)^TRANSACTIONAL ID .* HOLDS BACK\nolder +Ongoing +\S+ +5m0s +\d+ +\d+ +1 +t-0:4\nnewer +Ongoing .* t-0:2\n$`)
	run("txn describe newer -o json", 0, `^\{"transactionalId":"newer","state":"Ongoing",.*"partitions":\[\{"topic":"t","partition":0,"held":2\}\]\}\n$`)
	run("txn abort absent --execute", 1, `transactional id absent: TRANSACTIONAL_ID_NOT_FOUND`)
	run("txn abort older --execute", 0, `^older: the transaction is aborted, and its producer is fenced\n`)
	run("txn abort older --execute", 0, `^older: there is no transaction to abort \(the state is Empty\); nothing was changed\n`)
	run("txn list", 0, `(?s)\nnewer +Ongoing .* t-0:3\nolder +Empty `) // the marker is one more offset
	run("txn describe", 2, `name a transactional id`)
}
