//! Messages from one sender to one receiver arrive in order: the signal ordering guarantee of Erlang
//! (reference manual, "Processes").

use std::collections::BTreeMap;

use super::checker::{History, Problems, seconds};
use super::event::EventKind;

pub(super) fn check(history: &History) -> Result<(), String> {
    let mut last = BTreeMap::new();
    let mut problems = Problems::default();
    let received = history.select(|event| match event {
        EventKind::Received(message) if message.kind == "data" => Some(message),
        _ => None,
    });
    for (at_ns, message) in received {
        let before = last.insert((message.from, message.to), message.number);
        if let Some(before) = before.filter(|before| *before >= message.number) {
            problems.add(|| {
                format!(
                    "`{}` received number {} of `{}` after number {before}, at {}",
                    history.label(message.to),
                    message.number,
                    history.label(message.from),
                    seconds(at_ns),
                )
            });
        }
    }
    problems.report()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::testing::{history, message, pid};

    #[test]
    fn a_gap_is_no_disorder_and_going_back_is() {
        let (a, b, c) = (pid(1, 1), pid(2, 1), pid(2, 2));
        let received = |rows: &[(u64, regatta::Pid)]| {
            history(rows.iter().map(|(n, to)| EventKind::Received(message(a, *to, *n))).collect())
        };
        assert_eq!(check(&received(&[(0, b), (1, b), (5, b), (0, c), (6, b)])), Ok(()));
        assert!(check(&received(&[(0, b), (2, b), (1, b)])).unwrap_err().contains("number 1"));
        assert!(check(&received(&[(3, b), (3, b)])).is_err());
    }
}
