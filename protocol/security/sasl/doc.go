// Package sasl contains the SASL mechanisms with which clients and other nodes log in to a node:
// PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. It is pure: the caller passes the messages of
// the peer and the time, and sends the answers. It reads no property; package login does, and says how to add a mechanism.
//
//	Server    the mechanisms of one listener
//	Login     the login state of one connection: handshake, exchange, re-authentication
//	Exchange  one run of a mechanism on the server's side
//	Client    one run of a mechanism on the client's side
//	JAAS      the credentials in sasl.jaas.config, as Kafka's users write them
//
// Invariants:
//   - A client may not act for another user: an authorization id must equal the user name.
//   - Passwords, proofs and signatures are compared in constant time.
//   - Error texts contain no password, token or key. A client cannot learn from them, or from
//     the length of an exchange, whether a SCRAM user exists.
package sasl
