package acl

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TwoPhaseCommit is the highest operation (KIP-939). Package kmsg has no name for it.
const TwoPhaseCommit = kmsg.ACLOperation(15)

// OperationName returns Kafka's name of an operation, such as ALTER_CONFIGS.
func OperationName(op kmsg.ACLOperation) string {
	if op == TwoPhaseCommit {
		return "TWO_PHASE_COMMIT"
	}
	return op.String()
}

// OperationWord returns an operation as commands and files spell it, such as alter-configs.
func OperationWord(op kmsg.ACLOperation) string {
	return strings.ReplaceAll(strings.ToLower(OperationName(op)), "_", "-")
}

// OperationWords returns the words of all operations that an ACL can have.
func OperationWords() (words []string) {
	for op := kmsg.ACLOperationAll; op <= TwoPhaseCommit; op++ {
		words = append(words, OperationWord(op))
	}
	return words
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "", ".", "")

// ParseOperation accepts a name or a word in any case, with or without separators. It also accepts ANY, for filters.
func ParseOperation(text string) (kmsg.ACLOperation, error) {
	letters := withoutSeparators.Replace(strings.TrimSpace(text))
	for op := kmsg.ACLOperationAny; op <= TwoPhaseCommit; op++ {
		if strings.EqualFold(letters, withoutSeparators.Replace(OperationName(op))) {
			return op, nil
		}
	}
	return 0, fmt.Errorf("%s is not an operation: write one of %s", text, strings.Join(OperationWords(), ", "))
}
