// Package cli defines the commands that work with a cluster. A command reads flags, calls an operation of tools/admin or
// tools/transfer, and prints the result.
//
// Files are named after their command: topic.go defines TopicCommand, and topic_create.go one of its subcommands.
// The commands share these files:
//
//	options, properties, profiles   the flags and files that say how to connect
//	registry, login_name            the schema registry and the user of that connection
//	embedded                        runs a command with the connection of the console or of a test
//	confirm                         names the cluster, and asks before a change
//	consequences                    prints what a change would lose, and requires a yes or --execute for that
//	show                            prints results as a table or as JSON
//	fixes, permissions              add the fix to an error, such as the missing ACL
//	complete, repeated_flags        shell completion, and flags that may be given several times
//	internal_topics, leaderless     warnings about topics
//	moves_*                         the flags and the output of the commands that move replicas
//
// Package command contains the helpers that need no cluster. The commands that stream records (produce, consume, bench),
// those that need the server's packages (server, offline, dump), and help are subpackages.
//
// # Adding a command
//
//  1. Write the operation in tools/admin/SUBJECT. It returns values, reads no flags and prints nothing.
//  2. Write the flags and the output in SUBJECT_VERB.go, and add the subcommand in SUBJECT.go. Add a new subject to
//     cmd/gregor/root.go and to permissions.go. Put corner cases after the first paragraph of Long, where --help omits them.
//  3. Test logic that needs no cluster beside the operation. Test the command in tests/integration, where
//     [WithConnection] connects it to a cluster in the test's process: go test -tags synctests ./tests/integration -run TestName.
//  4. Add the type that -o json prints to tests/process/promises/json_test.go, and run `make docs`.
package cli
