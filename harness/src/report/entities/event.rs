//! The lines of one event of an entity: a first line that says what was handled, and a line for each thing that it led to.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use regatta::instrument::entities::{Contents, Input, Output, Payload, Timer};
use regatta_node::history::{Cause, EntityEvent, EventOutcome};
use regatta_text::{name_text, plural};

use super::values;

/// An event with its number, and the numbers of the events that it is related to.
pub(super) struct Linked<'a> {
    pub(super) number: usize,
    pub(super) event: &'a EntityEvent,
    /// The event that has sent its input.
    pub(super) sender: Option<usize>,
    /// The type of the error with which that event has rejected its own request.
    pub(super) sender_rejection: Option<&'a str>,
    /// The event that has handled the same input before.
    pub(super) earlier: Option<usize>,
    /// The first and the last event that have handled each of its outputs, by the output's id.
    pub(super) handlers: BTreeMap<u64, RangeInclusive<usize>>,
}

impl<'a> Linked<'a> {
    pub(super) const fn new(number: usize, event: &'a EntityEvent) -> Self {
        Self { number, event, sender: None, sender_rejection: None, earlier: None, handlers: BTreeMap::new() }
    }
}

/// A value of the service never starts a line of its own.
pub(super) fn lines(linked: &Linked<'_>, node_width: usize, names_entity: bool) -> String {
    let EntityEvent { at_ns, node, entity, .. } = linked.event;
    let number = format!("#{}", linked.number);
    let start = format!("{:>11}  {node:<node_width$}  {number:<6} ", seconds(*at_ns));
    let entity = if names_entity { format!("{entity}  ") } else { String::new() };
    let first = format!("{start}{:<10} {entity}{}", outcome(linked.event), subject(linked));

    let indent = start.chars().count() + 2;
    let details = details(linked).into_iter().map(|(label, text)| format!("{:indent$}{label:<8} {text}", ""));
    [first].into_iter().chain(details).map(|line| name_text(line) + "\n").collect()
}

pub(super) fn seconds(nanoseconds: u64) -> String {
    let time = Duration::from_nanos(nanoseconds);
    format!("{}.{:06}", time.as_secs(), time.subsec_micros())
}

fn outcome(event: &EntityEvent) -> &'static str {
    match event.outcome {
        // These have no effect, whatever becomes of their commit.
        _ if event.is_repeat => "repeated",
        _ if event.is_read() => "unchanged",
        EventOutcome::Running | EventOutcome::Waiting => "unfinished",
        EventOutcome::Unknown(_) => "unknown",
        EventOutcome::Lost => "lost",
        EventOutcome::Refused(_) => "refused",
        EventOutcome::Failed(_) => "failed",
        EventOutcome::Done | EventOutcome::Found => match event.cause {
            Cause::Load => "loaded",
            // An effect, or an entity without a store.
            Cause::Input { .. } if event.before.is_none() => "done",
            Cause::Input { .. } | Cause::Erasure => "committed",
        },
    }
}

/// What was handled.
fn subject(linked: &Linked<'_>) -> String {
    let event = linked.event;
    let sender = linked.sender.map(|number| format!(" #{number}")).unwrap_or_default();
    let requester = if sender.is_empty() { String::new() } else { format!(" from{sender}") };
    let mut text = match &event.cause {
        Cause::Load => "from the store".to_owned(),
        Cause::Erasure => "erasure by an operator".to_owned(),
        Cause::Input { input, .. } => match input {
            Input::Call { request, once: None } => format!("call {}", values::request(request)),
            Input::Call { request, once: Some(id) } => {
                format!("call {} with the id {id:?}", values::request(request))
            }
            Input::Message { from, request, wants_reply } => {
                let noun = if *wants_reply { "ask" } else { "message" };
                format!("{noun} {} from {from}{sender}", values::request(request))
            }
            Input::Reply { from, request, reply } => {
                format!(
                    "reply {} to {} from {from}{sender}",
                    with_type(answer(request, reply), linked.sender_rejection),
                    values::request(request)
                )
            }
            Input::Result { name, result: Ok(output) } => {
                format!("result Ok{} of the effect {name}{requester}", values::suffix(output))
            }
            Input::Result { name, result: Err(reason) } => {
                format!("result Err {reason:?} of the effect {name}{requester}")
            }
            Input::Timer(name) => {
                let mut timers = event.before.iter().flat_map(|before| &before.timers);
                format!("timer {}", timers.find(|it| it.name == *name).map_or_else(|| name.clone(), timer))
            }
            Input::Attempt { name, request, .. } => {
                format!("effect {name}{}{requester}", values::suffix(request))
            }
            Input::Deletion => "deletion by an operator".to_owned(),
        },
    };

    if let Some(earlier) = linked.earlier {
        text += &format!(", again after #{earlier}");
    }
    if event.more > 0 {
        text += &format!(", and {} until {}", plural(event.more, "more time"), seconds(event.last_ns));
    }
    text
}

/// What it has led to, each with a label.
fn details(linked: &Linked<'_>) -> Vec<(&'static str, String)> {
    let event = linked.event;
    let mut details = Vec::new();
    if let Some(before) = &event.before {
        let after = event.did.after.as_ref().unwrap_or(before);
        if after.state != before.state {
            details.extend(values::changes(before, after).into_iter().map(|change| ("state", change)));
        } else if !event.is_read() {
            details.push(("state", format!("stays {}", values::state(before))));
        }
        if event.input().is_some() {
            details.extend(timer_changes(event, before, after).into_iter().map(|change| ("timer", change)));
        }
    }
    details.extend(event.did.outputs.iter().map(|it| output(linked, it)));

    match (event.input(), &event.did.reply) {
        (Some(Input::Call { request, .. }), Some(reply)) => {
            let unsent = if event.outcome == EventOutcome::Done { "" } else { " (not sent)" };
            details.push((
                "replies",
                with_type(values::reply(request, reply), event.rejection.as_deref()) + unsent,
            ));
        }
        (Some(Input::Attempt { idempotency_key, .. }), output) => {
            details.push(("key", idempotency_key.clone()));
            details.extend(output.iter().map(|output| ("returns", format!("Ok{}", values::suffix(output)))));
        }
        _ => {}
    }
    details.extend(event.violated.iter().map(|name| ("violates", format!("always!: {name}"))));

    let is_late = event.more == 0 && event.last_ns.saturating_sub(event.at_ns) >= LATE_NS;
    match &event.outcome {
        EventOutcome::Refused(reason)
        | EventOutcome::Failed(reason)
        | EventOutcome::Unknown(Some(reason)) => {
            details.push(("because", reason.clone()));
        }
        EventOutcome::Found => {
            details.push(("commit", "got no answer, but the next owner found it".to_owned()));
        }
        _ => {}
    }
    if is_late {
        details.push(("ends at", seconds(event.last_ns)));
    }
    details
}

fn output(linked: &Linked<'_>, output: &Output) -> (&'static str, String) {
    let (id, to, input) = match output {
        Output::Event(event) => return ("emits", values::text(event)),
        Output::Published(topic, event) => {
            return ("emits", format!("{} to the topic {topic}", values::text(event)));
        }
        Output::Work { id, to, input } => (id, to, input),
    };

    let is_committed = matches!(linked.event.outcome, EventOutcome::Done | EventOutcome::Found);
    let handler = match linked.handlers.get(id) {
        Some(numbers) if numbers.start() == numbers.end() => format!(" → #{}", numbers.start()),
        Some(numbers) => format!(" → #{}, last in #{}", numbers.start(), numbers.end()),
        None if is_committed => " → not handled".to_owned(),
        None => String::new(),
    };
    match input {
        Input::Message { request, wants_reply, .. } => {
            let label = if *wants_reply { "asks" } else { "sends" };
            (label, format!("{} to {to}{handler}", values::request(request)))
        }
        Input::Reply { request, reply, .. } => {
            ("replies", with_type(answer(request, reply), linked.event.rejection.as_deref()) + &handler)
        }
        Input::Attempt { name, request, .. } => {
            ("effect", format!("{name}{}{handler}", values::suffix(request)))
        }
        Input::Call { .. } | Input::Result { .. } | Input::Timer(_) | Input::Deletion => {
            ("sends", format!("to {to}{handler}"))
        }
    }
}

fn answer(request: &Payload, reply: &Result<Payload, String>) -> String {
    reply.as_ref().map_or_else(|reason| format!("Err {reason:?}"), |reply| values::reply(request, reply))
}

/// Adds the name of its type to an error that shows nothing else.
fn with_type(reply: String, rejection: Option<&str>) -> String {
    let Some(type_name) = rejection.filter(|_| reply == "Err") else { return reply };
    let path = type_name.split('<').next().unwrap_or_default();
    format!("Err {}", path.rsplit("::").next().unwrap_or_default())
}

fn timer_changes(event: &EntityEvent, before: &Contents, after: &Contents) -> Vec<String> {
    let set = after.timers.iter().filter(|it| !before.timers.contains(it)).map(|it| {
        // The handler has read its clock a moment earlier.
        let delay_ms = it.due_us.saturating_sub(event.did.now_us).div_ceil(1_000);
        format!("{} is due in {} s", timer(it), delay_ms as f64 / 1e3)
    });

    let has_fired = |name: &str| matches!(event.input(), Some(Input::Timer(due)) if due == name);
    let is_cancelled =
        |it: &&Timer| !has_fired(&it.name) && after.timers.iter().all(|kept| kept.name != it.name);
    set.chain(before.timers.iter().filter(is_cancelled).map(|it| format!("{} is cancelled", it.name)))
        .collect()
}

fn timer(timer: &Timer) -> String {
    timer.name.clone() + &timer.data.as_ref().map(values::suffix).unwrap_or_default()
}

/// An event that takes this long shows when it ends. Most commits take a few milliseconds.
const LATE_NS: u64 = 100_000_000;
