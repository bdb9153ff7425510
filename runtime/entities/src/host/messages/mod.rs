//! Hands messages to their receivers.
//!
//! A lost hint only delays a message, because the sweep polls the store about once a second.
//!
//! ```text
//!     ┌───────────────────────────── early ─────────────────────────────┐
//!     │            ┌── push ──► operation server of the receiver ───────┤
//!     │            │                                                    ▼
//!  handler ──► committer ── rows ──► store ◄── read ── inboxes ──► receiver ── delete ──► committer
//!                  │                   ▲                ▲   ▲
//!                  │                   └── sweep ── key ┘   │ key
//!                  └── hint ──► query server of the receiver┘
//! ```
//!
//! # Invariants
//! - **A message is inserted by its sender's commit, and deleted by its receiver's.** If one commit is both, it does neither.
//! - **A message is read from the store, or its receiver's commit verifies it there.** So no hint can repeat or reorder it.
//! - **The messages of an entity are not read while it has a delivery**, and a delivery is void outside of the term in which
//!   it was read. So a read never sees a message whose deletion is still to be committed.
//! - **A read begins at the first message of a pair, or behind one that was handled.** A sender's commits follow each other, so
//!   no earlier message of the pair can appear later.
//!
//! # Direct messages
//!
//! A message reaches its receiver in one of three ways. The first two are *direct*, because they need no read.
//!
//! | Way | When | The receiver gets the message |
//! |---|---|---|
//! | *early* | the receiver has the sender's pipeline | from the sender's handler, before the sender's commit |
//! | *pushed* | the receiver's host has announced that it takes them | in a hint, after the sender's commit |
//! | *read* | otherwise, and whenever a direct delivery fails or is lost | from the store |
//!
//! The sender's changes always include the insertion of the message's row, and the receiver's changes include its deletion.
//! If one batch has both, the committer drops both, and the message is never stored.
//!
//! A direct delivery is a guess, which the receiver's commit verifies. It needs a store that takes *joint commits*. A joint
//! commit has the changes of several entity types, and a list of *conditions* on stored rows. The design rests on these
//! rules:
//!
//! - **A joint commit is applied as a whole or not at all.** The epochs of all its shards must be current, and all its
//!   conditions must hold. If its outcome is unknown, all its shards are claimed again, and their entities are loaded
//!   again.
//! - **A receiver is never committed before the sender of its early message.** A batch that takes the receiver also takes
//!   the sender. If the sender is not committed, the receiver is *void*.
//! - **Nothing of a void entity is committed.** Its callers try again, it is loaded again, and its messages are read from
//!   the store. The receivers of its early messages become void too.
//! - **Nothing leaves before its commit.** That covers replies, reads, events, hints and effects. By the previous rules, it
//!   also covers all that they depend on. Before a handler calls another entity, a commit with only the conditions verifies
//!   the direct messages that its entity has begun to handle. What a handler does outside of Regatta cannot be held back,
//!   so a type with an extension takes no direct messages by default.
//! - **A direct message must be the first of its pair.** A *pair* is a sender and a receiver. The condition is that the
//!   store has no earlier row of the pair. The committer checks the same for the rows that the batch inserts, and that the
//!   entity has handled the messages of a pair in the order of their keys. Unless the batch inserts the message itself, the
//!   store must also have its row with the same bytes. So a message that is repeated, late, forged, cancelled or erased
//!   makes its receiver void, and has no effect.
//! - **An inbox is either read, or gets direct messages.** A read begins only when all direct messages to the entity are
//!   committed or given up. Once a read is wanted, the entity accepts no direct message until the deliveries of that read
//!   are committed. So a read never finds a message whose deletion is under way.
//! - **Direct deliveries are few and small.** A flood, a large message, and an inbox with a failed message take the way
//!   through the store, where senders take turns and operators can list and cancel what waits.
//! - **After a crash, messages are stored first.** No early message leaves or enters a shard whose previous owner has
//!   crashed in the last 10 minutes. So a message that crashes its node is stored, and can be parked.
//! - **Trouble splits the commits.** If the store refuses a joint commit for any other reason than a condition, each entity
//!   with a direct message in it becomes void, and each entity type commits the rest by itself. After that, and after any
//!   failed commit, those types stay apart for some seconds, and take no direct messages. A type that keeps failing stays
//!   apart for longer, so a row that stays locked makes no further entity void.
//!
//! The receiver of an early message is not even loaded if the sender has just drawn its key with `new_id`. A condition then
//! checks that the store has no record with that key.
//!
//! Placement makes early messages common. Entity types that share a committer and a number of shards put each shard where
//! the first of those types has it, once all their hosts announce that they follow this rule.

pub(crate) mod direct;
pub(crate) mod inboxes;
pub(crate) mod position;
pub(crate) mod sweep;
