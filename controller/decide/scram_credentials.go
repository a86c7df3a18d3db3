package decide

import (
	"crypto/sha256"
	"crypto/sha512"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// scramAlteration sets one credential. If the field `up` is nil, it deletes the credential.
type scramAlteration struct {
	user string
	mech int8
	up   *kmsg.AlterUserSCRAMCredentialsRequestUpsertion
}

// AlterUserSCRAMCredentials sets and deletes SCRAM credentials (KIP-554). A user that occurs twice in
// the request is not changed. Unlike in Kafka, the delegation tokens of a user are deleted with its last credential.
func AlterUserSCRAMCredentials(e *Env, req *kmsg.AlterUserSCRAMCredentialsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	d := Decision{Atomic: true, Reply: resp}
	answer := func(user string, err *Error) {
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User, r.ErrorCode, r.ErrorMessage = user, err.code(), err.message()
		resp.Results = append(resp.Results, r)
	}
	var all []scramAlteration
	for _, x := range req.Deletions {
		all = append(all, scramAlteration{user: x.Name, mech: x.Mechanism})
	}
	for i := range req.Upsertions {
		x := &req.Upsertions[i]
		all = append(all, scramAlteration{x.Name, x.Mechanism, x})
	}
	// As in Kafka, the response contains only the first error of each user. A second alteration of the
	// same user is an error too.
	first, count := map[string]*Error{}, map[string]int{}
	for i := range all {
		user := all[i].user
		count[user]++
		switch {
		case first[user] != nil:
		case count[user] > 1:
			first[user] = errorf(kerr.DuplicateResource, "A user credential cannot be altered twice in the same request")
		default:
			first[user] = e.checkScram(&all[i])
		}
	}
	for _, a := range all {
		if count[a.user] < 0 {
			continue
		}
		count[a.user] = -1
		if first[a.user] == nil {
			d.add(a.record(), 0)
		}
		if len(d.Records) > MaxRecords { // stops early, because computing a user's keys takes time
			return Decision{}, errTooManyRecords()
		}
		answer(a.user, first[a.user])
	}
	if tokens := e.removeTokensOf(e.deletedUsers(d.Records)); len(tokens) > 0 {
		// A user must not be able to prevent its deletion with many tokens. The tokens come first, so that a repeated
		// request finds the user, and removes the rest.
		d.Records = append(tokens, d.Records...)
		d.Atomic = len(d.Records) <= MaxRecords
	}
	return d, nil
}

var otherMechanism = map[int8]int8{image.ScramSHA256: image.ScramSHA512, image.ScramSHA512: image.ScramSHA256}

// deletedUsers returns the principals of the users whose last credential the records remove.
func (e *Env) deletedUsers(list []records.Versioned) map[string]bool {
	deleted := map[string]bool{}
	for _, v := range list {
		r, isRemoval := v.Record.(*records.RemoveUserScramCredentialRecord)
		if isRemoval && e.Image.Scram.Get(otherMechanism[r.Mechanism], r.Name) == nil {
			deleted[principal.User+":"+r.Name] = true
		}
	}
	return deleted
}

func (e *Env) checkScram(a *scramAlteration) *Error {
	switch {
	case !e.mv().SupportsScram():
		return errorf(kerr.UnsupportedVersion, "The current metadata.version does not support SCRAM")
	case a.user == "":
		return errorf(kerr.UnacceptableCredential, "Username must not be empty")
	case a.mech != image.ScramSHA256 && a.mech != image.ScramSHA512:
		return errorf(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	case a.up == nil && e.Image.Scram.Get(a.mech, a.user) == nil:
		return errorf(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist")
	case a.up != nil && a.user == e.ReservedUser && !e.hasScramUser(a.user):
		return errorf(kerr.PolicyViolation, "The nodes log in as %s, so a user of that name would have their rights: choose another name. "+
			"To let the nodes use SCRAM, log in as %[1]s.", a.user)
	case a.restored() != nil:
	case a.up != nil && a.up.Iterations < sasl.MinIterations:
		return errorf(kerr.UnacceptableCredential, "Too few iterations")
	case a.up != nil && a.up.Iterations > sasl.MaxIterations:
		return errorf(kerr.UnacceptableCredential, "Too many iterations")
	}
	return nil
}

func (e *Env) hasScramUser(name string) bool {
	return e.Image.Scram.Get(image.ScramSHA256, name) != nil || e.Image.Scram.Get(image.ScramSHA512, name) != nil
}

// record derives the stored keys from a salted password. Neither the password nor a client's proof can
// be computed from the stored keys (RFC 5802).
func (a *scramAlteration) record() records.Record {
	if a.up == nil {
		return &records.RemoveUserScramCredentialRecord{Name: a.user, Mechanism: a.mech}
	}
	if r := a.restored(); r != nil {
		return r
	}
	h := sasl.Hashes[sasl.ScramSHA256]
	if a.mech == image.ScramSHA512 {
		h = sasl.Hashes[sasl.ScramSHA512]
	}
	c := h.Credential(a.up.SaltedPassword, a.up.Salt, int(a.up.Iterations))
	return &records.UserScramCredentialRecord{Name: a.user, Mechanism: a.mech, Salt: c.Salt, Iterations: a.up.Iterations, StoredKey: c.StoredKey, ServerKey: c.ServerKey}
}

// restored returns the credential in extensions.CredentialTag, or nil if there is no valid one. It needs no further right,
// because the client could set any password.
func (a *scramAlteration) restored() *records.UserScramCredentialRecord {
	if a.up == nil || -a.up.Iterations < sasl.MinIterations || -a.up.Iterations > sasl.MaxIterations {
		return nil
	}
	n := sha256.Size
	if a.mech == image.ScramSHA512 {
		n = sha512.Size
	}
	keys, _ := extensions.CredentialTag.Get(&a.up.UnknownTags)
	stored, server, salt, ok := keys.Split(n)
	if !ok {
		return nil
	}
	return &records.UserScramCredentialRecord{Name: a.user, Mechanism: a.mech, Iterations: -a.up.Iterations,
		StoredKey: stored, ServerKey: server, Salt: salt}
}
