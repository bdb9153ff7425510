//! Bugs that can be planted to check that the test harness finds them. Only with the feature `planted`.
//!
//! Each is of a kind that real clusters have had. At most one is active at a time, on the thread that planted
//! it; a simulation runs all its nodes on one thread.

use std::cell::Cell;

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $bug:ident = $name:literal,)+) => {
        /// A planted bug.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Bug { $($(#[doc = $doc])+ $bug,)+ }

        impl Bug {
            /// Every bug, with its name and its effect.
            pub const ALL: &[(&str, Self, &str)] = &[$(($name, Self::$bug, concat!($($doc),+)),)+];
        }
    };
}

bugs! {
    /// A claim to a name is accepted from a node that does not own it.
    ForeignClaim = "foreign-claim",
    /// The end of a connection also removes the peer's other connection.
    ConnectionRemovedByName = "connection-removed-by-name",
    /// Of two claims to a name, the last one received wins.
    LastHeardWins = "last-heard-wins",
    /// A withdrawn name stays known on other nodes.
    LostWithdraw = "lost-withdraw",
    /// A new connection omits the names claimed since the old one ended.
    NothingResent = "nothing-resent",
    /// The names of a lost node stay known.
    NamesOfTheDead = "names-of-the-dead",
    /// The signals of a process are spread over all lanes.
    OrderBreak = "order-break",
    /// Senders change lanes while their earlier signals are still in flight.
    Unfenced = "unfenced",
    /// A large body loses its last byte when another one is queued.
    Truncated = "truncated",
    /// A remote spawn does not end when its connection is lost.
    CallForgotten = "call-forgotten",
    /// A monitor fires again after it has fired.
    DownTwice = "down-twice",
    /// A monitor does not fire when its connection is lost.
    DownLost = "down-lost",
    /// An exit that crosses an unlink still takes effect.
    UnlinkRace = "unlink-race",
    /// Nothing keeps an idle connection alive: no heartbeats, and no QUIC pings.
    NoKeepAlive = "no-keep-alive",
    /// A lost node is dialled only once more.
    NoRedial = "no-redial",
    /// A node that is lost for the second time counts as restarted.
    ReconnectIsRestart = "reconnect-is-restart",
    /// A thread keeps sending by name to the old connection of a node.
    StaleRoute = "stale-route",
    /// A registration does not count as later than one that its node has heard of.
    ClockUnit = "clock-unit",
    /// Packets that cannot be decrypted count as signs of life.
    DamagedIsAlive = "damaged-is-alive",
    /// A send that waits for room when its connection is lost never ends.
    WaitingForgotten = "waiting-forgotten",
    /// Of two large messages in a row, the second one arrives after the small ones behind it.
    SecondBodyLate = "second-body-late",
    /// A linked child that starts after the caller's deadline keeps running.
    LateChild = "late-child",
    /// The lease of a confirmed name counts from the arrival of the votes, not from their request.
    LeaseFromAnswer = "lease-from-answer",
    /// A `Down` that is in the mailbox is received after its monitor was removed.
    DownAfterDemonitor = "down-after-demonitor",
    /// A full mailbox that drops its oldest messages also drops exits and `Down`s.
    DownEvicted = "down-evicted",
    /// Messages to a group leave the order of their sender's other messages.
    GroupOvertakes = "group-overtakes",
    /// The first message to a node that does not answer, and is dialled on demand, waits for ever.
    EndlessDial = "endless-dial",
    /// A node that has left is listed as down and dialled again.
    LeftIsDialled = "left-is-dialled",
    /// A datagram that was dropped for lack of room still counts as queued.
    DroppedBytesStay = "dropped-bytes-stay",
    /// The old pids of a restarted node still lead to its closed connection.
    OldPidRouted = "old-pid-routed",
    /// A transfer of all names of a node omits its group memberships.
    GroupsNotResent = "groups-not-resent",
    /// Hearing of an older registration sets the logical clock back.
    ClockSetBack = "clock-set-back",
    /// The answer to a probe counts packets that could not be decrypted.
    DamagedIsReported = "damaged-is-reported",
    /// When a full queue has room again, only one waiting sender continues.
    OneSenderWoken = "one-sender-woken",
    /// An unordered message is acknowledged in place of a large one of the same sender.
    AckOfAnother = "ack-of-another",
    /// A suspect that is heard again stays listed as suspect.
    SuspectStays = "suspect-stays",
    /// Removing a monitor that has fired removes the first `Down` of any monitor.
    WrongDownRemoved = "wrong-down-removed",
    /// A full mailbox that should drop its oldest messages drops newer ones after a receive.
    OldestKept = "oldest-kept",
    /// Calls and casts to a pid take the lane of the server, not that of their sender.
    LaneOfTheServer = "lane-of-the-server",
    /// An acknowledged send ignores its timeout while it waits for room.
    AckedPastDeadline = "acked-past-deadline",
    /// Members are not told that a node has left, so those that were cut off from it keep dialling it.
    LeaveNotTold = "leave-not-told",
    /// Unordered bytes that had to wait for flow control still count as queued after they are sent.
    UnorderedBytesStay = "unordered-bytes-stay",
    /// A child that was linked by its remote spawn gets no exit when the connection is lost.
    OrphanedChild = "orphaned-child",
    /// QUIC finishes a started stream before any other, so that control messages wait behind data.
    UnfairStreams = "unfair-streams",
    /// Backlogs go straight into the shared lanes and QUIC.
    BacklogInLanes = "backlog-in-lanes",
    /// All senders wait at one high-water mark, however little they have queued.
    OneWatermark = "one-watermark",
    /// Only losses limit the bytes in flight, so a flood fills the queue of the path.
    PathQueueFilled = "path-queue-filled",
    /// A connection ignores packets until its handshake is complete, so no two nodes ever connect.
    HandshakeIgnored = "handshake-ignored",
    /// A process that has ended keeps its global names until the next turn of its node's network loop.
    NameOutlivesProcess = "name-outlives-process",
    /// A node that has delivered a `Down` lists the names of its process until their withdrawal arrives.
    DownBeforeWithdrawal = "down-before-withdrawal",
    /// The end of a child that has ended at once is sent before the reply to its remote spawn.
    DownBeforeReply = "down-before-reply",
    /// A supervisor counts it as a failure when a node that is starting or leaving refuses its child.
    ImpatientSupervisor = "impatient-supervisor",
    /// A node that is cut off from one other node lists that node's names for as long as the cut lasts.
    NoWitness = "no-witness",
    /// The name of a start resolves before the start has won it.
    ResolvesBeforeWon = "resolves-before-won",
    /// A server that does not trap exits ends without `terminate` when its supervisor stops it.
    NoTerminate = "no-terminate",
    /// A node that leaves stops its global servers at once, and not through their supervisors.
    LeaveSkipsSupervisors = "leave-skips-supervisors",
}

thread_local! {
    static IN_FORCE: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Plants a bug on this thread in place of the previous one; `None` removes it.
pub fn plant(bug: Option<Bug>) {
    IN_FORCE.set(bug);
}

/// Whether this bug is active on this thread.
#[must_use]
pub fn has(bug: Bug) -> bool {
    IN_FORCE.get() == Some(bug)
}
