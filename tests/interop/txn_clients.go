package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// clientTransactions is the number of transactions of each client. Every third one is aborted.
const clientTransactions = 60

// transactionClients runs transactions with librdkafka, aiokafka, kafkajs and franz-go.
func (s *suite) transactionClients() {
	s.run("txn/client/franz-go", func(t *c) {
		t.topic("txn-franz-go", 2)
		ctx, cancel := limited()
		defer cancel()
		cl := t.kgo(kgo.TransactionalID("txn-franz-go"), kgo.DefaultProduceTopic("txn-franz-go"))
		defer cl.Close()
		for i, next := 0, 0; i < clientTransactions; i++ {
			commit := i%3 != 1
			t.check(cl.BeginTransaction())
			for range 3 {
				value := "aborted"
				if commit {
					value = fmt.Sprint(next)
					next++
				}
				cl.Produce(ctx, kgo.StringRecord(value), nil)
			}
			t.check(cl.Flush(ctx))
			t.check(cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
		}
		t.wantsOnce("txn-franz-go", clientTransactions*2)
	})
	s.transactionProgram("confluent-python", func(topic string) (*exec.Cmd, error) { return s.python("confluent", topic) })
	s.transactionProgram("aiokafka", func(topic string) (*exec.Cmd, error) { return s.python("aiokafka", topic) })
	s.transactionProgram("kafkajs", func(topic string) (*exec.Cmd, error) {
		dir, err := clients.NodeModules(s.cache)
		return exec.Command("node", filepath.Join(dir, "transactions.js"), s.srv.Addr(), topic, fmt.Sprint(clientTransactions)), err
	})
}

func (s *suite) python(flavour, topic string) (*exec.Cmd, error) {
	return s.pythonProgram("transactions.py", flavour, s.srv.Addr(), topic, fmt.Sprint(clientTransactions))
}

// pythonProgram returns a command that runs a program of tests/rig/clients/python.
func (s *suite) pythonProgram(file string, args ...string) (*exec.Cmd, error) {
	py, err := clients.PythonInterpreter(s.cache)
	return exec.Command(py, append([]string{filepath.Join(s.cache, "clients", "python", file)}, args...)...), err
}

// transactionProgram runs a client in another process.
func (s *suite) transactionProgram(client string, command func(topic string) (*exec.Cmd, error)) {
	name, topic := "txn/client/"+client, "txn-"+client
	if !s.filter.selects(name) {
		return
	}
	cmd, err := command(topic)
	if missing := (clients.Missing{}); errors.As(err, &missing) {
		s.skip(name, err.Error(), 1)
		return
	}
	s.run(name, func(t *c) {
		t.check(err)
		t.topic(topic, 2)
		_, err := t.exec(cmd, "")
		t.check(err)
		t.wantsOnce(topic, clientTransactions*2)
	})
}
