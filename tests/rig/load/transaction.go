package load

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

// maxOpenWrites is the number of records that a transaction may send between two calls of Await.
const maxOpenWrites = 16

// Transaction is an open transaction of a Producer.
type Transaction struct {
	producer  *Producer
	cl        *kgo.Client
	values    []history.Value
	responses chan error
	answered  int
}

// Transact runs one transaction, and returns what the producer knows about its outcome. The function `write` sends the
// records and chooses between commit and abort. After an error the transaction may still be open, and the caller must
// replace the client.
func (p *Producer) Transact(ctx context.Context, cl *kgo.Client, write func(*Transaction) (commit bool, _ error)) (history.Transaction, error) {
	result := history.Transaction{Outcome: history.Failed}
	if err := cl.BeginTransaction(); err != nil {
		return result, err
	}
	t := &Transaction{producer: p, cl: cl, responses: make(chan error, maxOpenWrites)}
	commit, err := write(t)
	result.Values = t.values // also those without a response, because they may be in the log
	if err == nil {
		err = t.Await(ctx)
	}
	if err != nil {
		return result, err
	}
	err = cl.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	if commit && err == nil {
		result.Outcome = history.OK
	} else if commit {
		result.Outcome = history.Unknown
	}
	return result, err
}

// Send sends the producer's next record, and does not wait for the response.
func (t *Transaction) Send(partition int32) {
	t.producer.Send(context.Background(), t.cl, partition, func(_ history.Send, err error) { t.responses <- err })
	t.values = append(t.values, t.producer.Last())
}

// Await waits until all records so far are acknowledged, or returns the first error.
func (t *Transaction) Await(ctx context.Context) error {
	for ; t.answered < len(t.values); t.answered++ {
		select {
		case err := <-t.responses:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
