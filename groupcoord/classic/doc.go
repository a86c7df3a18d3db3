// Package classic is the classic group protocol. Members join the group. The coordinator selects a
// leader, and a protocol that all members support. The leader assigns the partitions. All members then
// send SyncGroup to receive their assignments, and continue with heartbeats. The package is pure: it
// gets the time as an argument and returns Effects. The caller identifies each waiting request by a
// number, the Ticket.
//
// # States
//
//	Empty ──join──▶ PreparingRebalance ──all joined, or time──▶ CompletingRebalance ──assignment stored──▶ Stable
//	  ▲                    │   ▲  ▲                                     │                                  │
//	  └──no members left─────┘  └──join, leave, expiry, sync timeout──┘                                  │
//	                           └──────────join with changes, leave, expiry─────────────────────────────────┘
//
//	any ──deleted or unloaded──▶ Dead
//
// PreparingRebalance: JoinGroup requests are held until every known member has joined or the rebalance
// timeout has passed. After the timeout, members that did not join are removed. In the first rebalance
// of an empty group, the requests are held until no further member has joined during the initial
// delay.
//
// CompletingRebalance: SyncGroup requests are held until the leader's assignment is committed to the
// log. Only then the group is Stable.
//
// # Persistence
//
// A group's record is written when the group is created, when an assignment is stored, when a static
// member is replaced, and when the group becomes empty. An amendment (amend.go) is written when a member
// leaves or expires. Everything else is in memory only. After a change of coordinators the members
// therefore receive errors and join again.
//
// If a function has to write a record, it returns the record in Effects.Write. When the record is
// committed or has failed, the caller must call WriteDone, which continues the operation.
//
// # Invariants
//
//   - awaiting == number of members with a waiting JoinGroup.
//   - supported[p] == number of members that support protocol p.
//   - The field `leader` is "" or the id of a member. The map `instances` contains the static
//     members by instance id.
//   - A member with a waiting JoinGroup or SyncGroup does not expire, unless it is new.
//   - The request of each Ticket is answered once.
package classic
