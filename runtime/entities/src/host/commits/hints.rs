//! Tells receivers, effects and readers what the store has accepted. Nothing here waits.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;

use regatta::{Pid, Server, ServerRef, fault_point};

use super::group::Group;
use super::share::is_new_event;
use crate::host::Host;
use crate::host::messages::direct::{self, take_pushes};
use crate::host::operator::server::OperationServer;
use crate::host::outbox::ways::DIRECT_MAX;
use crate::host::queries::query_server::QueryServer;
use crate::host::terms::direct::Direct;
use crate::outbox::{Pair, StoredEffect};
use crate::placement::{query_servers_group, readers_group, receivers_group, shard_name};
use crate::protocol::{Hint, Push};
use crate::store::{Table, Write};

pub(super) fn committed<'a>(host: &Host, accepted: impl Iterator<Item = &'a Group>) {
    let mut heads = BTreeMap::new();
    let mut receivers: BTreeMap<&str, Receivers<'_>> = BTreeMap::new();

    for outcome in accepted.flat_map(|group| &group.outcomes) {
        let term = &outcome.ticket.entity.term;
        for (index, write) in outcome.writes.iter().enumerate() {
            match (write.table, &write.value) {
                _ if is_new_event(write) => {
                    heads.insert(term.shard, term.head.fetch_add(1, SeqCst) + 1);
                    host.health.outbox_figures.events.add(1);
                }
                (Table::Messages, Some(_)) => {
                    let may_be_pushed = match outcome.early.iter().find(|early| early.index == index) {
                        Some(early) if early.is_given_up.load(SeqCst) => false,
                        // Its receiver has it.
                        Some(_) => continue,
                        None => write.is_new,
                    };
                    let Some(pair) = Pair::of(&write.key) else { continue };
                    let inboxes = receivers.entry(&write.kind).or_default().entry(write.shard).or_default();
                    inboxes.entry(pair.receiver).or_default().add(write, may_be_pushed);
                }
                (Table::Messages, None) => host.health.outbox_figures.delivered.add(1),
                (Table::Effects, Some(value)) => {
                    let of_name = |name| host.outbox().new_effects.get(name);
                    match StoredEffect::name_of(&write.key).and_then(of_name) {
                        Some(new) if write.is_new => new.add_row(term, &write.key, value),
                        Some(new) => new.add(term.shard, &write.key),
                        None => {}
                    }
                }
                _ => {}
            }
        }
    }

    for (kind, receivers) in receivers {
        tell_owners(host, kind, receivers);
    }
    if !heads.is_empty() {
        let heads = Hint::Heads(heads.into_iter().collect());
        for query_server in host.runtime.group_members(readers_group(host.kind)) {
            hint::<QueryServer>(host, Some(query_server), heads.clone());
        }
    }
}

/// The receivers of one kind, by shard and key.
type Receivers<'a> = BTreeMap<u32, BTreeMap<&'a str, NewRows<'a>>>;

/// The messages that a batch has stored for one receiver.
enum NewRows<'a> {
    Pushed(Vec<(&'a [u8], &'a [u8])>),
    Read,
}

impl Default for NewRows<'_> {
    fn default() -> Self {
        Self::Pushed(Vec::new())
    }
}

impl<'a> NewRows<'a> {
    /// If one row must be read, all are.
    fn add(&mut self, write: &'a Write, may_be_pushed: bool) {
        let value = write.value.as_deref().unwrap_or_default();
        let is_small = Direct::bytes(&write.key, value) <= direct::BYTES_MAX;
        match self {
            Self::Pushed(rows) if may_be_pushed && is_small && rows.len() < DIRECT_MAX => {
                rows.push((&write.key, value));
            }
            _ => *self = Self::Read,
        }
    }

    fn into_push(self, receiver: &str) -> Push {
        let rows = if let Self::Pushed(rows) = self { rows } else { Vec::new() };
        let rows =
            rows.into_iter().map(|(key, value)| (key.to_vec().into(), value.to_vec().into())).collect();
        Push { receiver: receiver.to_owned(), rows }
    }
}

fn tell_owners(host: &Host, kind: &str, receivers: Receivers<'_>) {
    let mut by_owner: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (shard, inboxes) in receivers {
        let owner = host.node.whereis_global_pid(&shard_name(kind, shard)).map(|pid| pid.incarnation());
        by_owner.entry(owner).or_default().extend(inboxes);
    }

    let takers = host.runtime.group_members(receivers_group(kind));
    for (owner, inboxes) in by_owner {
        let is_owner = |server: &Pid| Some(server.incarnation()) == owner;
        let Some(taker) = takers.iter().copied().find(is_owner) else {
            let query_server =
                host.runtime.group_members(query_servers_group(kind)).into_iter().find(is_owner);
            for inboxes in inboxes.chunks(HINT_KEYS_MAX) {
                let keys = inboxes.iter().map(|(key, _)| (*key).to_owned()).collect();
                hint::<QueryServer>(host, query_server, Hint::Messages(keys));
            }
            continue;
        };

        let pushes = inboxes.into_iter().map(|(receiver, rows)| rows.into_push(receiver)).collect();
        match host.siblings.host(kind).filter(|_| owner == Some(host.runtime.incarnation())) {
            // At once, so that the sender's next early message comes behind these.
            Some(sibling) => take_pushes(&sibling, pushes),
            None => push(host, taker, pushes),
        }
    }
}

fn push(host: &Host, taker: Pid, pushes: Vec<Push>) {
    let mut some = Vec::new();
    let mut bytes = 0;
    for push in pushes {
        if bytes > PUSH_BYTES {
            hint::<OperationServer>(host, Some(taker), std::mem::take(&mut some));
            bytes = 0;
        }
        // With the lengths of its parts.
        bytes += 32
            + push.receiver.len()
            + push.rows.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        some.push(push);
    }
    hint::<OperationServer>(host, Some(taker), some);
}

fn hint<S: Server>(host: &Host, server: Option<Pid>, hint: S::Cast) {
    let server = server.filter(|_| !fault_point!("a hint is lost")).map(ServerRef::<S>::from_pid);
    if server.is_none_or(|server| host.runtime.try_cast(&server, hint).is_err()) {
        host.health.outbox_figures.hints_lost.add(1);
    }
}

/// With the longest keys, a hint stays below the smallest limit on a message.
const HINT_KEYS_MAX: usize = 100;
/// The same for so many bytes of pushes, and the messages to one more receiver.
const PUSH_BYTES: usize = 32 << 10;
