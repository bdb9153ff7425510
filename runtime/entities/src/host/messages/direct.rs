//! Hands messages to their receivers without a read: early ones from a handler on this node, and pushed ones after their commit.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use regatta::Bytes;

use crate::host::Host;
use crate::host::outbox::ways::Admission;
use crate::host::shards::shard::{KeyRequest, Shard};
use crate::host::terms::direct::{Direct, Early};
use crate::host::terms::job::{ActiveEntity, Delivery, Outcome, Responder, Work};
use crate::host::terms::term::Term;
use crate::outbox::{Pair, StoredMessage};
use crate::placement::shard_of;
use crate::protocol::{Hint, Push, is_key};
use crate::store::{Table, Write};

/// Hands an outcome to the committer, and then its messages to their receivers on this node.
///
/// In this order, the committer has the sender's outcome before that of any receiver.
pub(crate) fn send_with_early_messages(mut outcome: Outcome) {
    let sender = &outcome.ticket.entity;
    let siblings = &sender.term.host.siblings;
    let mut deliveries = Vec::new();

    // A batch that takes a receiver must take its sender too, so that must be small.
    let is_small = outcome.ticket.bytes <= SENDER_BYTES_MAX;
    let messages =
        outcome.writes.iter().enumerate().filter(|(_, write)| write.table == Table::Messages && write.is_new);
    for (index, write) in messages {
        let Some(term) = siblings.host(&write.kind).and_then(|host| host.terms.of(write.shard)) else {
            continue;
        };

        let both = [&sender.term.host, &term.host];
        let is_to_sibling = !Arc::ptr_eq(both[0], both[1]);
        if is_to_sibling && is_small && term.host.takes_direct_messages() {
            both.iter().for_each(|host| host.commits.sibling_messages.add(1));
        }

        let share_commits = !is_to_sibling || both.iter().all(|host| !host.commits.is_alone.load(Relaxed));
        let may_be_early = is_small
            && share_commits
            && sender.late_messages.load(SeqCst) == 0
            && !sender.term.follows_crash()
            && !term.follows_crash();
        match may_be_early.then(|| early_delivery(term, sender, index, write)).flatten() {
            Some((early, delivery)) => {
                outcome.early.push(early);
                deliveries.push(delivery);
            }
            None => {
                outcome.late_messages += 1;
                sender.late_messages.fetch_add(1, SeqCst);
            }
        }
    }

    ActiveEntity::send(outcome);
    deliveries.into_iter().for_each(deliver);
}

fn early_delivery(
    term: Arc<Term>,
    sender: &Arc<ActiveEntity>,
    index: usize,
    write: &Write,
) -> Option<(Arc<Early>, Delivery)> {
    let receiver = Pair::of(&write.key)?.receiver;
    let early = Arc::new(Early {
        id: term.host.siblings.new_early_id(),
        sender: sender.clone(),
        index,
        is_to_new_key: sender.new_ids.take_last(receiver),
        is_handled: false.into(),
        is_given_up: false.into(),
        is_committed: false.into(),
    });
    let delivery = admit(term, write.key.clone(), write.value.clone()?, Some(early.clone())).ok()?;
    Some((early, delivery))
}

/// Delivers pushed messages, or has them read.
pub(crate) fn take_pushes(host: &Host, pushes: Vec<Push>) {
    let mut unread = Vec::new();
    for Push { receiver, rows } in pushes {
        let term = host.terms.of(shard_of(&receiver, host.layout.shards));
        let mut must_be_read = rows.is_empty();
        for (key, value) in rows {
            let is_own = Pair::of(&key).is_some_and(|pair| pair.receiver == receiver);
            let admitted = match term.clone().filter(|_| is_own && !must_be_read) {
                Some(term) => admit(term, key.into_vec(), value.into_vec().into(), None),
                None => Err(Admission::Read),
            };
            match admitted {
                Ok(delivery) => deliver(delivery),
                Err(admission) => must_be_read |= admission == Admission::Read,
            }
        }
        if must_be_read {
            unread.push(receiver);
        }
    }

    if !unread.is_empty() {
        host.take_hint(Hint::Messages(unread));
    }
}

/// The delivery of a row, or why it is not direct.
fn admit(
    term: Arc<Term>,
    key: Vec<u8>,
    value: Bytes,
    early: Option<Arc<Early>>,
) -> Result<Delivery, Admission> {
    let host = &term.host;
    let bytes = Direct::bytes(&key, &value);
    let is_possible = bytes <= BYTES_MAX
        && host.takes_direct_messages()
        && term.is_open()
        && !host.commits.is_troubled(host.now());
    let receiver =
        Pair::of(&key).map(|pair| pair.receiver).filter(|receiver| is_possible && is_key(receiver));
    let receiver = receiver.ok_or(Admission::Read)?.to_owned();

    let is_plain = |message: &StoredMessage| message.failure.is_none() && !term.message_needs_care(message);
    let message = StoredMessage::decode(&value).ok().filter(is_plain).ok_or(Admission::Read)?;

    // An earlier message of the pair may wait for that read.
    let outbox = host.outbox();
    if outbox.hinted.lock().contains(&receiver) {
        return Err(Admission::Read);
    }
    let bytes_max = (host.settings.queued_bytes_max / HOST_SHARE).try_into().unwrap_or(usize::MAX);
    let admission = outbox.ways.lock().admit(&receiver, &key, bytes, bytes_max);
    if admission != Admission::Direct {
        return Err(admission);
    }

    let direct = Direct {
        term,
        receiver,
        key,
        value,
        early,
        skips_load: false.into(),
        is_verified: false.into(),
        is_deleted: false.into(),
    };
    Ok(Delivery::of_direct(direct, message))
}

/// If the job is dropped anywhere, its message is read instead.
fn deliver(delivery: Delivery) {
    let term = delivery.term.clone();
    let receiver = delivery.direct.as_ref().expect("it was admitted").receiver.clone();
    Shard::try_send(&term, KeyRequest::Work(receiver, Work::Deliver(delivery), Responder::none()));
}

/// A direct message is sent to the store once more, for its condition. For a larger one, a read costs no more.
pub(crate) const BYTES_MAX: usize = 4 << 10;
/// Of an outcome with early messages. That leaves room for about 50 short ones.
const SENDER_BYTES_MAX: usize = 16 << 10;
/// Direct messages may take one of so many parts of the host's queue.
const HOST_SHARE: u64 = 8;
