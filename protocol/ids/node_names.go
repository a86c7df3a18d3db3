package ids

import (
	"fmt"
	"slices"
	"strings"
)

// NameNodes returns a text for a message, such as "broker 1" or "brokers 1, 2".
func NameNodes(role string, nodes []NodeID) string {
	var numbers []string
	for _, id := range slices.Sorted(slices.Values(nodes)) {
		numbers = append(numbers, fmt.Sprint(id))
	}
	if len(nodes) != 1 {
		role += "s"
	}
	return role + " " + strings.Join(numbers, ", ")
}
