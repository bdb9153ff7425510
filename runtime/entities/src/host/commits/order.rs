//! Decides whether the direct messages of a batch were handled once and in order.
//!
//! The messages of a *pair*, a sender and a receiver, are ordered by their keys. A receiver may handle a message only if it is the
//! first of its pair that is left. An earlier message can be in three places, and each has its check:
//!
//! | The earlier message | Is noticed by |
//! |---|---|
//! | is stored | a [`Condition`], which the store checks before it writes |
//! | is stored by this batch | [`Mistake::Overtaken`] |
//! | is handled in this batch, but later or in vain | [`Mistake::OutOfOrder`], [`Mistake::BehindFailure`] |

use std::collections::BTreeSet;

use regatta::Bytes;

use crate::host::terms::direct::EarlyId;
use crate::outbox::{Pair, key_after};
use crate::store::{Condition, Table};

/// The messages that a batch sends.
pub(super) struct Order<'a> {
    early: BTreeSet<EarlyId>,
    /// Those whose handlers end in this batch. Their senders do not insert them.
    ended: BTreeSet<EarlyId>,
    /// All others, by the receiver's kind and their key.
    inserted: BTreeSet<(&'a str, &'a [u8])>,
}

pub(super) struct NewMessage<'a> {
    /// That of the receiver.
    pub(super) kind: &'a str,
    pub(super) key: &'a [u8],
    pub(super) early: Option<EarlyId>,
}

/// A direct message in an outcome of its receiver.
#[derive(Debug, Clone, Copy)]
pub(super) struct Handled<'a> {
    pub(super) key: &'a [u8],
    pub(super) source: Source<'a>,
    pub(super) ending: Ending,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Source<'a> {
    /// The store should have its row, with this value.
    Stored(&'a Bytes),
    /// The batch should have its sender.
    Uncommitted(EarlyId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// The handler waits until the message is verified.
    Running,
    Done,
    /// The message stays, and holds back the later ones of its pair.
    Failed,
}

/// Why a receiver must not be committed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    SenderMissing,
    Overtaken,
    /// This includes a message that was handled twice.
    OutOfOrder,
    BehindFailure,
}

impl<'a> Order<'a> {
    pub(super) fn of(
        sent: impl Iterator<Item = NewMessage<'a>>,
        handled: impl Iterator<Item = Handled<'a>>,
    ) -> Self {
        let ended = handled.filter_map(|handled| match handled.source {
            Source::Uncommitted(id) if handled.ending != Ending::Running => Some(id),
            _ => None,
        });

        let mut order = Self { early: BTreeSet::new(), ended: ended.collect(), inserted: BTreeSet::new() };
        for NewMessage { kind, key, early } in sent {
            let is_first = early.is_none_or(|id| order.early.insert(id));
            debug_assert!(is_first, "an early message has one sender");
            if !early.is_some_and(|id| order.skips(id)) {
                let is_new = order.inserted.insert((kind, key));
                debug_assert!(is_new, "a batch inserts no row twice");
            }
        }
        order
    }

    /// Whether the sender of this message leaves its row out.
    pub(super) fn skips(&self, id: EarlyId) -> bool {
        self.ended.contains(&id)
    }

    pub(super) fn skips_any(&self) -> bool {
        !self.ended.is_empty()
    }

    /// The conditions for the messages of one receiver, which come in the order in which it has handled them.
    pub(super) fn conditions<'b>(
        &self,
        kind: &'static str,
        shard: u32,
        messages: impl Iterator<Item = Handled<'b>>,
    ) -> Result<Vec<Condition>, Mistake> {
        let mut conditions = Vec::new();
        let mut earlier: Vec<Handled<'_>> = Vec::new();
        for message @ Handled { key, source, ending } in messages {
            let value = match source {
                Source::Stored(value) => Some(value.clone()),
                Source::Uncommitted(id) if self.early.contains(&id) => None,
                Source::Uncommitted(_) => return Err(Mistake::SenderMissing),
            };

            // The previous message of the pair is still stored when the store checks, so the condition begins behind it.
            let pair = Pair::of(key).expect("only a message with a pair is admitted");
            let first = match earlier.iter().rfind(|other| Pair::of(other.key) == Some(pair)) {
                None => pair.keys().start,
                Some(previous) if previous.ending == Ending::Failed => return Err(Mistake::BehindFailure),
                Some(previous) if previous.key >= key => return Err(Mistake::OutOfOrder),
                Some(previous) => key_after(previous.key),
            };
            debug_assert!(*first <= *key, "a condition ends at its own message");
            if self.inserted.range((kind, &first[..])..(kind, key)).next().is_some() {
                return Err(Mistake::Overtaken);
            }

            conditions.push(Condition {
                first,
                ..Condition::new(Table::Messages, kind, shard, key.to_vec(), value)
            });
            if ending != Ending::Running {
                earlier.push(message);
            }
        }
        Ok(conditions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::Address;

    const KIND: &str = "room";
    static VALUE: Bytes = Bytes::from_static(b"value");

    /// What has become of a message when the batch is sent. The messages of a pair are in this order, unless one was cancelled.
    #[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
    enum Place {
        Gone,
        Stored,
        InBatch,
        NotYetSent,
    }

    fn key(sender: &str, number: usize) -> Vec<u8> {
        let pair = Pair { receiver: "receiver", sender: Address { kind: "cart", key: sender } };
        [pair.keys().start, vec![number as u8]].concat()
    }

    fn all_lists<T: Copy>(choices: &[T], length: usize) -> Vec<Vec<T>> {
        let longer = |list: Vec<T>| choices.iter().map(move |next| [&list[..], &[*next]].concat());
        (0..length).fold(vec![Vec::new()], |lists, _| lists.into_iter().flat_map(longer).collect())
    }

    /// Whether the committer and the store accept a receiver that has handled the messages with these numbers.
    fn is_accepted(places: &[Place], steps: &[(usize, Ending)]) -> bool {
        let keys = Vec::from_iter((0..places.len()).map(|number| key("a", number)));
        let at = |place| (0..places.len()).filter(move |number| places[*number] == place);
        let id = |number| EarlyId(number as u64);
        let sent = at(Place::InBatch).map(|number| NewMessage {
            kind: KIND,
            key: &keys[number],
            early: Some(id(number)),
        });
        let handled = steps.iter().map(|&(number, ending)| {
            let is_committed = places[number] <= Place::Stored;
            let source = if is_committed { Source::Stored(&VALUE) } else { Source::Uncommitted(id(number)) };
            Handled { key: &keys[number], source, ending }
        });

        let holds = |condition: &Condition| {
            let mut stored = at(Place::Stored).map(|number| &keys[number]);
            let first = stored.find(|key| (&condition.first..=&condition.key).contains(key));
            first == condition.value.as_ref().map(|_| &condition.key)
        };
        Order::of(sent, handled.clone()).conditions(KIND, 0, handled).is_ok_and(|all| all.iter().all(holds))
    }

    /// Whether a receiver that reads its inbox after the sender's commit could have taken these steps.
    fn is_right(places: &[Place], steps: &[(usize, Ending)]) -> bool {
        let mut inbox =
            (0..places.len()).filter(|number| matches!(places[*number], Place::Stored | Place::InBatch));
        let mut first = inbox.next();
        steps.iter().all(|&(number, ending)| {
            let is_first = first == Some(number);
            match ending {
                Ending::Running => {}
                Ending::Done => first = inbox.next(),
                Ending::Failed => first = None,
            }
            is_first
        })
    }

    #[test]
    fn a_receiver_is_accepted_exactly_if_it_has_handled_the_first_messages_of_a_pair_in_order() {
        let mut all_places = all_lists(&[Place::Gone, Place::Stored, Place::InBatch, Place::NotYetSent], 3);
        all_places.retain(|places| places.iter().filter(|place| **place != Place::Gone).is_sorted());
        let choices = Vec::from_iter(
            (0..3).flat_map(|number| [Ending::Running, Ending::Done, Ending::Failed].map(|it| (number, it))),
        );

        // An entity begins no message while the handler of another runs.
        let mut all_steps = Vec::from_iter((1..=3).flat_map(|length| all_lists(&choices, length)));
        all_steps
            .retain(|steps| steps.windows(2).all(|two| two[0].1 != Ending::Running || two[0].0 == two[1].0));
        for steps in all_steps {
            for places in &all_places {
                assert_eq!(
                    is_accepted(places, &steps),
                    is_right(places, &steps),
                    "{steps:?} with {places:?}"
                );
            }
        }
    }

    #[test]
    fn other_senders_and_other_kinds_hold_no_message_back() {
        let keys = [key("b", 0), key("b", 1), key("a", 0), key("a", 1)];
        let sent =
            [(KIND, &keys[1]), ("other", &keys[2])].map(|(kind, key)| NewMessage { kind, key, early: None });
        let handled = [(&keys[0], Ending::Failed), (&keys[3], Ending::Done)].map(|(key, ending)| Handled {
            key,
            source: Source::Stored(&VALUE),
            ending,
        });

        let conditions =
            Order::of(sent.into_iter(), handled.into_iter()).conditions(KIND, 0, handled.into_iter());
        assert_eq!(conditions.map(|all| all.len()), Ok(2));
    }

    #[test]
    fn a_row_is_left_out_only_if_its_handler_has_ended_and_an_equal_key_does_not_stand_in_for_it() {
        let key = &key("a", 0);
        let judge = |id, ending| {
            let sent = [NewMessage { kind: KIND, key, early: Some(EarlyId(1)) }];
            let handled = [Handled { key, source: Source::Uncommitted(EarlyId(id)), ending }];
            let order = Order::of(sent.into_iter(), handled.into_iter());
            order.conditions(KIND, 0, handled.into_iter()).map(|_| order.skips(EarlyId(1)))
        };

        assert_eq!(
            [Ending::Running, Ending::Done, Ending::Failed].map(|it| judge(1, it)),
            [Ok(false), Ok(true), Ok(true)]
        );
        assert_eq!(judge(0, Ending::Done), Err(Mistake::SenderMissing));
    }
}
