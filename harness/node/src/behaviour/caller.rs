//! A client of a group.

use std::time::Duration;

use tokio::time::Instant;

use super::inbox::Inbox;
use super::message::{self, Kind};
use super::setup::Setup;

/// How long it waits when it can reach no member.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// Calls a member of the group `args.to` every `args.every_ms` (100). If the member is gone, it calls the
/// next one, up to the deadline of `args.deadline_ms` (1000). A call without a reply by then counts as
/// failed.
pub(super) async fn caller(mut inbox: Inbox, setup: Setup) {
    let (group, every) = (setup.text("to").unwrap_or_default(), setup.every(100));
    let deadline = Duration::from_millis(setup.number("deadline_ms", 1_000));
    let (runtime, mut turn) = (inbox.context.runtime().clone(), 0);
    let mut next = Instant::now() + every;
    for number in 0.. {
        if !inbox.ignore_until(next).await {
            return;
        }
        next += every;
        let until = Instant::now() + deadline;
        let mut answered = false;
        while !answered && Instant::now() < until {
            let members = runtime.group_members(group);
            turn += 1;
            let member = members.get(turn % members.len().max(1)).copied();
            let monitor = member.map(|member| inbox.context.monitor(member));
            let request = message::write(Kind::Request, inbox.context.pid(), number, &[]);
            let sent = if let Some(member) = member { inbox.send(member, request).await } else { false };
            if let (true, Some(monitor)) = (sent, monitor) {
                match inbox.reply_until(number, monitor, until).await {
                    Some(replied) => answered = replied,
                    None => return,
                }
            } else if matches!(inbox.next_within(RETRY_PAUSE).await, Ok(None)) {
                return;
            }
            if let Some(monitor) = monitor {
                inbox.demonitor(monitor);
            }
        }
        let mut counts = inbox.tally.lock();
        counts.calls += 1;
        counts.calls_failed += u64::from(!answered);
    }
}
