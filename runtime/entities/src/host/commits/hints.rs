//! The outbox's part of a commit: numbers the events before it, and gives hints after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use regatta::{Pid, ServerRef, fault_point};

use super::batches::Group;
use crate::host::Host;
use crate::host::queries::query_server::QueryServer;
use crate::host::terms::term::Term;
use crate::outbox::{Pair, StoredEffect, StoredEvent};
use crate::placement::{query_servers_group, readers_group, shard_name};
use crate::protocol::Hint;
use crate::store::{Table, Write};

/// The writes of a batch. Its events use their numbers up only when it is [`committed`].
pub(crate) fn writes_of(batch: &[Group]) -> Vec<Write> {
    let mut heads = BTreeMap::new();
    let number = |(term, write): (&Term, &Write)| {
        let mut write = write.clone();
        if is_new_event(&write) {
            let head = heads.entry(term.shard).or_insert_with(|| term.head.load(Ordering::SeqCst));
            write.key = StoredEvent::key(*head);
            *head += 1;
        }
        write
    };
    batch.iter().flat_map(writes).map(number).collect()
}

/// Tells inboxes, effects and readers what the store has accepted. This never waits.
pub(crate) fn committed<'a>(host: &Host, accepted: impl Iterator<Item = &'a Group>) {
    if !host.tables.exist {
        return;
    }
    let mut heads = BTreeMap::new();
    let mut receivers: BTreeMap<&str, Receivers<'_>> = BTreeMap::new();

    for (term, write) in accepted.flat_map(writes) {
        match (write.table, &write.value) {
            _ if is_new_event(write) => {
                heads.insert(term.shard, term.head.fetch_add(1, Ordering::SeqCst) + 1);
                host.health.outbox_figures.events.add(1);
            }
            (Table::Messages, Some(_)) => {
                let keys = receivers.entry(&write.kind).or_default().entry(write.shard).or_default();
                keys.extend(Pair::of(&write.key).map(|pair| pair.receiver));
            }
            (Table::Messages, None) => host.health.outbox_figures.delivered.add(1),
            (Table::Effects, Some(_)) => {
                let of_name = |name| host.outbox.as_ref()?.new_effects.get(name);
                if let Some(new) = StoredEffect::name_of(&write.key).and_then(of_name) {
                    new.add(term.shard, &write.key);
                }
            }
            _ => {}
        }
    }

    for (kind, receivers) in receivers {
        hint_owners(host, kind, receivers);
    }
    if !heads.is_empty() {
        let heads = Hint::Heads(heads.into_iter().collect());
        for query_server in host.runtime.group_members(readers_group(host.kind)) {
            hint(host, Some(query_server), heads.clone());
        }
    }
}

/// The keys of one kind, by shard.
type Receivers<'a> = BTreeMap<u32, BTreeSet<&'a str>>;

fn hint_owners(host: &Host, kind: &str, receivers: Receivers<'_>) {
    let query_servers = host.runtime.group_members(query_servers_group(kind));
    let mut by_server: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (shard, keys) in receivers {
        let owner = host.node.whereis_global_pid(&shard_name(kind, shard)).map(|pid| pid.incarnation());
        let query_server =
            query_servers.iter().copied().find(|query_server| Some(query_server.incarnation()) == owner);
        by_server.entry(query_server).or_default().extend(keys);
    }

    for (query_server, keys) in by_server {
        for keys in keys.chunks(HINT_KEYS_MAX) {
            hint(host, query_server, Hint::Messages(keys.iter().copied().map(str::to_owned).collect()));
        }
    }
}

fn hint(host: &Host, query_server: Option<Pid>, hint: Hint) {
    let query_server =
        query_server.filter(|_| !fault_point!("a hint is lost")).map(ServerRef::<QueryServer>::from_pid);
    if query_server.is_none_or(|query_server| host.runtime.try_cast(&query_server, hint).is_err()) {
        host.health.outbox_figures.hints_lost.add(1);
    }
}

fn writes(group: &Group) -> impl Iterator<Item = (&Term, &Write)> {
    group.writes().map(|write| (&*group.entity.term, write))
}

fn is_new_event(write: &Write) -> bool {
    write.table == Table::Events && write.key.is_empty()
}

/// With the longest keys, a hint stays below the smallest limit on a message.
const HINT_KEYS_MAX: usize = 100;
