package acl

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// aclsPerRequest is half of what a controller writes for one request.
const aclsPerRequest = 5000

// AddAll adds any number of bindings. It reorders the list.
func AddAll(ctx context.Context, cl kmsg.Requestor, list []Binding) error {
	for _, some := range AdditionBatches(list) {
		var creations []kmsg.CreateACLsRequestCreation
		for _, b := range some {
			creations = append(creations, b.creation())
		}
		if err := Add(ctx, cl, creations); err != nil {
			return err
		}
	}
	return nil
}

// RemoveAll removes exactly these bindings. It reorders the list.
func RemoveAll(ctx context.Context, cl kmsg.Requestor, list []Binding) error {
	for _, some := range RemovalBatches(list) {
		var filters []Filter
		for _, b := range some {
			filters = append(filters, b.filter())
		}
		if _, err := Remove(ctx, cl, filters); err != nil {
			return err
		}
	}
	return nil
}

// AdditionBatches puts DENY first, so that an interruption grants nobody too much. The ACLs of the cluster are
// last, and in one request if they fit, because they may take the right to add ACLs from this client.
func AdditionBatches(list []Binding) [][]Binding {
	slices.SortStableFunc(list, func(a, b Binding) int { return cmp.Compare(a.Permission, b.Permission) })
	var first, last []Binding
	for _, a := range list {
		if a.Resource == int8(kmsg.ACLResourceTypeCluster) {
			last = append(last, a)
		} else {
			first = append(first, a)
		}
	}
	return slices.AppendSeq(slices.Collect(slices.Chunk(first, aclsPerRequest)), slices.Chunk(last, aclsPerRequest))
}

// RemovalBatches puts DENY last, so that an interruption grants nobody too much.
func RemovalBatches(list []Binding) [][]Binding {
	slices.SortStableFunc(list, func(a, b Binding) int { return cmp.Compare(b.Permission, a.Permission) })
	return slices.Collect(slices.Chunk(list, aclsPerRequest))
}
