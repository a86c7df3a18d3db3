// Package kerberos contains the SASL mechanism GSSAPI (RFC 4752): a client logs in with a ticket from a
// key distribution center (KDC). The library gokrb5 encodes and encrypts the messages, and talks to the KDC.
//
//	server.go          the server's side of a login
//	check_ticket.go    what makes a ticket and its authenticator valid
//	replay_cache.go    the authenticators that were used
//	rules.go           user names for principals
//	client.go          the client's side of a login
//	tickets.go, kdc.go the tickets of a client, and how it gets them
//	ticket_cache.go    the file that kinit writes; owner_unix.go and owner_other.go say whether it is the user's own
//	tokens.go          the messages of both sides (RFC 4121)
//	config.go, keytab.go, name.go    krb5.conf, keytabs and principal names
//
// Invariants:
//   - The principal of a client comes from the encrypted part of its ticket, and from nowhere else.
//   - An authenticator is accepted once.
//   - The server's side never contacts the KDC.
//   - Error texts contain no key.
//
// As in Kafka, Kerberos only authenticates: it neither signs nor encrypts the requests after the login.
//
// A ticket cache must be a regular file. It may belong to another user, such as a sidecar that runs kinit.
package kerberos
