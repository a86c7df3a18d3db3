package api

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeUserScramCredentials, version 0: the SCRAM mechanisms and iteration counts
// of users (KIP-554). Only a backup gets the keys (backups.go).
func describeUserScramCredentialsHandler(p Parts) Handle {
	return Typed(func(c *conn.Call, r *kmsg.DescribeUserSCRAMCredentialsRequest) {
		resp := r.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
		resp.ErrorMessage = new(string) // as in Kafka, the message is empty and not null if there is no error
		known := credentialsOf(p.Cluster.Image().Scram, r.Users)
		count := map[string]int{}
		var users []string
		add := func(user string) {
			if count[user]++; count[user] == 1 {
				users = append(users, user)
			}
		}
		for _, u := range r.Users {
			add(u.Name)
		}
		if len(r.Users) == 0 {
			for _, user := range slices.Sorted(maps.Keys(known)) {
				add(user)
			}
		}
		for _, user := range users {
			resp.Results = append(resp.Results, scramResult(user, known[user], count[user] > 1))
		}
		if asksForKeys(r) {
			addKeys(resp, known, p.Authorizer != nil || isSuperUser(p.Config.Static(), c))
		}
		c.Reply(resp)
	})
}

// credentialsOf returns the credentials of the given users, or of all users if none is given.
func credentialsOf(all *image.Scram, users []kmsg.DescribeUserSCRAMCredentialsRequestUser) map[string][]*image.ScramCredential {
	known := map[string][]*image.ScramCredential{}
	add := func(x *image.ScramCredential) bool {
		if x != nil {
			known[x.User] = append(known[x.User], x)
		}
		return true
	}
	if len(users) == 0 {
		all.Each(add)
	}
	for _, u := range users {
		if known[u.Name] == nil {
			add(all.Get(image.ScramSHA256, u.Name))
			add(all.Get(image.ScramSHA512, u.Name))
		}
	}
	return known
}

func scramResult(user string, known []*image.ScramCredential, twice bool) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	out := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	out.User = user
	refuse := func(err *kerr.Error, text string) kmsg.DescribeUserSCRAMCredentialsResponseResult {
		text += user
		out.ErrorCode, out.ErrorMessage = err.Code, &text
		return out
	}
	switch {
	case twice:
		return refuse(kerr.DuplicateResource, "Cannot describe SCRAM credentials for the same user twice in a single request: ")
	case len(known) == 0:
		return refuse(kerr.ResourceNotFound, "Attempt to describe a user credential that does not exist: ")
	}
	out.ErrorMessage = new(string)
	for _, x := range known {
		out.CredentialInfos = append(out.CredentialInfos, kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: x.Mechanism, Iterations: x.Iterations})
	}
	return out
}
