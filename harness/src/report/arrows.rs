//! Finds the two ends of each message among the events of a run.
//!
//! The ends agree on sender, kind and number. Mostly they agree on the receiver too, but a reply is sent to an alias of the
//! process that receives it, and a global name can move while a message is under way.

use regatta_node::history::{Event, EventKind, MessageEvent};

/// A message, by the indices of its events. An end is missing if the message was lost, or the event was not recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Arrow {
    pub(super) sent: Option<usize>,
    pub(super) received: Option<usize>,
}

/// An event about a message, with its index.
type End<'a> = (usize, &'a MessageEvent);

/// The messages of these events, in the order of their first events.
pub(super) fn arrows(events: &[Event]) -> Vec<Arrow> {
    let mut sent = Vec::new();
    let mut received = Vec::new();
    for (index, event) in events.iter().enumerate() {
        match &event.kind {
            EventKind::Sent(message) => sent.push((index, message)),
            EventKind::Received(message) => received.push((index, message)),
            _ => {}
        }
    }

    let mut arrows = Vec::new();
    pair(&mut sent, &mut received, &mut arrows, |it| (it.from, &it.kind, it.number, it.to));
    pair(&mut sent, &mut received, &mut arrows, |it| (it.from, &it.kind, it.number, it.to.incarnation()));
    pair(&mut sent, &mut received, &mut arrows, |it| (it.from, &it.kind, it.number));
    arrows.extend(sent.iter().map(|(index, _)| Arrow { sent: Some(*index), received: None }));
    arrows.extend(received.iter().map(|(index, _)| Arrow { sent: None, received: Some(*index) }));
    arrows.sort_unstable_by_key(|arrow| arrow.sent.or(arrow.received));
    arrows
}

/// Makes arrows of the ends that have the same key, the earliest first, and leaves the others.
fn pair<'a, K: Ord>(
    sent: &mut Vec<End<'a>>,
    received: &mut Vec<End<'a>>,
    arrows: &mut Vec<Arrow>,
    key: impl Fn(&'a MessageEvent) -> K,
) {
    sent.sort_by_key(|(index, message)| (key(message), *index));
    received.sort_by_key(|(index, message)| (key(message), *index));

    let mut arrivals = std::mem::take(received).into_iter().peekable();
    sent.retain(|(index, message)| {
        let wanted = key(message);
        received.extend(std::iter::from_fn(|| arrivals.next_if(|(_, other)| key(other) < wanted)));
        let arrival = arrivals.next_if(|(_, other)| key(other) == wanted);
        arrows.extend(arrival.map(|(arrival, _)| Arrow { sent: Some(*index), received: Some(arrival) }));
        arrival.is_none()
    });
    received.extend(arrivals);
}

#[cfg(test)]
mod tests {
    use regatta_node::history::testing::{history, message, pid};

    use super::*;

    fn ends(events: Vec<EventKind>) -> Vec<(Option<usize>, Option<usize>)> {
        arrows(&history(events).events).iter().map(|arrow| (arrow.sent, arrow.received)).collect()
    }

    #[test]
    fn messages_with_one_number_to_several_receivers_keep_their_own_ends() {
        let to = |serial| message(pid(1, 1), pid(2, serial), 0);
        let sent = [1, 2, 3].map(|serial| EventKind::Sent(to(serial)));
        let received = [3, 1].map(|serial| EventKind::Received(to(serial)));
        let events = sent.into_iter().chain(received).collect();
        assert_eq!(ends(events), [(Some(0), Some(4)), (Some(1), None), (Some(2), Some(3))]);
    }

    #[test]
    fn a_message_to_an_alias_ends_at_its_process_even_if_that_reports_it_first() {
        let events = vec![
            EventKind::Received(message(pid(1, 1), pid(2, 1), 6)),
            EventKind::Received(message(pid(1, 1), pid(2, 1), 7)),
            EventKind::Sent(message(pid(1, 1), pid(2, 99), 7)),
        ];
        assert_eq!(ends(events), [(None, Some(0)), (Some(2), Some(1))]);
    }
}
