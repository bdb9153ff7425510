//! Each message that arrives was sent, and arrives once and unchanged.

use std::collections::BTreeSet;

use super::checker::{History, Problems, seconds};
use super::event::EventKind;

pub(super) fn check(history: &History) -> Result<(), String> {
    // In the world `process`, a message may be recorded as sent shortly after it was recorded as received:
    // all sends are collected first. Receivers are not compared, because a name can move while a message is
    // in flight. A sender numbers its messages to each receiver separately, so a number may have several sizes.
    let sent =
        history.select(|event| if let EventKind::Sent(message) = event { Some(message) } else { None });
    let sent: BTreeSet<_> =
        sent.map(|(_, message)| ((message.number, message.from, &message.kind), message.bytes)).collect();

    let mut arrived = BTreeSet::new();
    let mut problems = Problems::default();
    let received =
        history.select(|event| if let EventKind::Received(message) = event { Some(message) } else { None });
    for (at_ns, message) in received {
        let key = (message.number, message.from, &message.kind);
        let problem = if !arrived.insert((key, message.to)) {
            "twice".to_owned()
        } else if sent.contains(&(key, message.bytes)) {
            continue;
        } else if let Some((_, bytes)) = sent.range((key, 0)..=(key, u64::MAX)).next() {
            format!("with {} bytes instead of {bytes}", message.bytes)
        } else {
            "which nobody sent".to_owned()
        };
        let (to, from) = (history.label(message.to), history.label(message.from));
        let (kind, number) = (&message.kind, message.number);
        problems
            .add(|| format!("`{to}` received {kind} {number} of `{from}` {problem}, at {}", seconds(at_ns)));
    }
    problems.report()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::testing::{history, message, pid};

    #[test]
    fn what_arrives_was_sent_and_arrives_once_and_whole() {
        let (a, b) = (pid(1, 1), pid(2, 1));
        let (sent, received) = (EventKind::Sent(message(a, b, 0)), EventKind::Received(message(a, b, 0)));
        assert_eq!(check(&history(vec![sent.clone(), received.clone()])), Ok(()));
        assert_eq!(check(&history(vec![sent.clone()])), Ok(()), "a loss is no wrong delivery");
        let twice = vec![sent.clone(), received.clone(), received.clone()];
        assert!(check(&history(twice)).unwrap_err().contains("twice"));
        assert!(check(&history(vec![received])).unwrap_err().contains("nobody sent"));
        let mut cut = message(a, b, 0);
        cut.bytes = 31;
        assert!(check(&history(vec![sent, EventKind::Received(cut)])).unwrap_err().contains("31 bytes"));
    }
}
