//! A register, which survives the loss of its node if it has replicas.
//!
//! A request has the body `r` to read, or `w` and a number to write; the reply is the value.
//!
//! The primary is the [unique process](regatta::ClusterNode::run_unique) of its name, and has its fencing
//! token. It asks a majority of the replicas for the latest value when it starts. Before it answers a
//! request, even a read, a majority has stored the value that it answers. A replica ignores tokens lower than
//! the highest that it saw, so an earlier primary that does not know that it was replaced gets no majority.

use std::collections::VecDeque;
use std::time::Duration;

use regatta::cluster::Quorum;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::inbox::{Inbox, ReceiveTimeout};
use super::message::{self, Kind, Message};
use super::setup::Setup;

/// How long a primary waits for a majority of its replicas.
const ROUND_WITHIN: Duration = Duration::from_millis(500);

/// What a primary asks of its replicas. The reply is the replica's [`Stored`].
#[derive(Debug, Serialize, Deserialize)]
enum Round {
    /// Ignore lower tokens from now on.
    TakeOver { token: u64 },
    /// Store this, and ignore lower tokens from now on.
    Store(Stored),
}

/// A value and its version. Later versions compare greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Stored {
    /// The fencing token of the primary that stored it.
    token: u64,
    /// Counts what that primary has stored.
    number: u64,
    value: u64,
}

/// Stores a register's value for its primary.
pub(super) async fn replica(mut inbox: Inbox) {
    let (mut highest, mut stored) = (0, Stored::default());
    while let Some(message) = inbox.next().await {
        let (token, newer) = match serde_json::from_slice(message.body()) {
            Ok(Round::TakeOver { token }) => (token, stored),
            Ok(Round::Store(newer)) => (newer.token, newer),
            Err(_) => continue,
        };
        if token >= highest {
            (highest, stored) = (token, stored.max(newer));
            let body = serde_json::to_vec(&stored).expect("numbers are JSON");
            let reply = message.reply(inbox.context.pid(), Some(&body));
            inbox.send(message.from, reply).await;
        }
    }
}

/// A register; its value is 0 at first. Without `args.name`, this process holds it by itself. Otherwise the
/// process is a candidate for the primary of the register with that global name, whose value is stored by the
/// `args.replicas` processes of the group `args.group`, and lost with the primary if there are none.
pub(super) async fn register(mut inbox: Inbox, setup: Setup) {
    let Some(name) = setup.text("name").map(str::to_owned) else {
        return Primary::new(inbox, &setup, 0).run().await;
    };
    // Linked, the candidate ends with this process.
    if let Some(node) = setup.cluster_node() {
        // The primary takes over the label.
        let candidate = node.run_unique(name, Quorum::default(), move |context, token| {
            Primary::new(Inbox::new(context, &setup), &setup, token.raw()).run()
        });
        inbox.context.link(candidate.unwrap_or_else(|error| panic!("{error}")).pid());
    }
    while inbox.next().await.is_some() {}
}

struct Primary {
    inbox: Inbox,
    /// The group of the replicas.
    group: String,
    /// How many replicas are a majority.
    majority: u64,
    /// Requests that arrived during a round.
    waiting: VecDeque<Message>,
    rounds: u64,
    latest: Stored,
}

/// The process should end.
struct Shutdown;

impl Primary {
    fn new(inbox: Inbox, setup: &Setup, token: u64) -> Self {
        let replicas = setup.number("replicas", 0);
        Self {
            inbox,
            group: setup.text("group").unwrap_or_default().to_owned(),
            majority: if replicas == 0 { 0 } else { replicas / 2 + 1 },
            waiting: VecDeque::new(),
            rounds: 0,
            latest: Stored { token, ..Stored::default() },
        }
    }

    async fn run(mut self) {
        let _shutdown = self.serve().await;
    }

    async fn serve(&mut self) -> Result<(), Shutdown> {
        let take_over = Round::TakeOver { token: self.latest.token };
        self.latest.value = loop {
            if let Some(before) = self.round(&take_over).await? {
                break before.value;
            }
        };
        loop {
            let request = match self.waiting.pop_front() {
                Some(request) => request,
                None => self.inbox.next().await.ok_or(Shutdown)?,
            };
            if request.kind != Kind::Request {
                continue;
            }
            let written = request.body().strip_prefix(b"w");
            if let Some(value) = written.and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok()) {
                self.latest.value = value;
            }
            self.latest.number += 1;
            // Without a majority the client gets no reply. The next round stores the value again.
            if self.round(&Round::Store(self.latest)).await?.is_some() {
                let value = self.latest.value.to_string();
                let reply = request.reply(self.inbox.context.pid(), Some(value.as_bytes()));
                self.inbox.send(request.from, reply).await;
            }
        }
    }

    /// Asks all replicas, and returns the latest value of a majority; `None` if there is none in time.
    async fn round(&mut self, round: &Round) -> Result<Option<Stored>, Shutdown> {
        self.rounds += 1;
        let body = serde_json::to_vec(round).expect("numbers are JSON");
        let me = self.inbox.context.pid();
        for replica in self.inbox.context.runtime().group_members(&self.group) {
            self.inbox.send(replica, message::write(Kind::Request, me, self.rounds, &body)).await;
        }
        let (mut replies, mut latest) = (0, Stored::default());
        let until = Instant::now() + ROUND_WITHIN;
        while replies < self.majority {
            match self.inbox.next_until(until).await {
                Ok(Some(reply)) if reply.kind == Kind::Reply && reply.number == self.rounds => {
                    replies += 1;
                    latest = latest.max(serde_json::from_slice(reply.body()).unwrap_or_default());
                }
                Ok(Some(other)) => self.waiting.push_back(other),
                Ok(None) => return Err(Shutdown),
                Err(ReceiveTimeout) => return Ok(None),
            }
        }
        Ok(Some(latest))
    }
}
