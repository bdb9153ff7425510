//! The words of signatures. Users keep signatures in their files, so **no text in this file may change**: a changed word makes a
//! known bug a finding again.
//!
//! Most of these sentences resemble the message of their finding. They are written twice so that the message is free to improve.
//! A `#` stands for a number or a name that differs between runs.

use regatta_scenario::document::finding::{Breach, Ending, Flaw, Kind, Position};
use regatta_text::plural;

/// What has happened, for a failure whose signature is a sentence. That is empty for the other kinds.
pub(super) fn sentence(kind: &Kind) -> String {
    match kind {
        Kind::Condition { key, breach, source } => format!("`{key}` {}: {source}", of_breach(breach)),
        Kind::Await { has_hold: false, source } => format!("still not true after # s: {source}"),
        Kind::Await { has_hold: true, source } => {
            format!("still not true for # s without a break after # s: {source}")
        }
        Kind::LateStep { awaits_programs: false } => "not done after # s".to_owned(),
        Kind::LateStep { awaits_programs: true } => {
            "not done after # s\nthe step also waits while a program is not ready; raise or remove its `within`".to_owned()
        }
        Kind::HangingShutdown { node, left, by_signal } => format!(
            "the shutdown hangs: on `{node}`, {} still ran # s after {}\nlet it end sooner, or raise `within`",
            left.join(", "),
            if *by_signal { "SIGTERM" } else { "it was told to shut down" }
        ),
        Kind::BrokenRule(rule) => format!("the history breaks a rule: {rule}"),
        Kind::WrongClient(checker) => format!("a client of `{checker}` went wrong"),
        Kind::TooFewAnswers(checker) => {
            format!("only # of # operations of `{checker}` were answered, and `answered` is #")
        }
        Kind::FewAnswers => "few operations are answered".to_owned(),
        Kind::Hang => "an operation hangs".to_owned(),
        Kind::NoRecovery(None) => "no operation is answered any more".to_owned(),
        Kind::NoRecovery(Some(kind)) => format!("no `{kind}` is answered any more"),
        Kind::LostRequests => "it loses requests".to_owned(),
        Kind::UnansweredLoad(load) => {
            format!("the load `{load}` gets no accepted response once the faults have ended")
        }
        Kind::WrongBody(why) => format!("a body is wrong: {why}"),
        Kind::Command { reason, .. } => format!("the command fails: {reason}"),
        Kind::ChangedSnapshot { is_new, review } => {
            let state = if *is_new { "has no accepted text yet" } else { "is not what was accepted (-)" };
            format!("{state}; accept it with --accept, or review {review}")
        }
        Kind::MissedSnapshot(point) => format!("was never taken: the point `{point}` was not reached"),
        Kind::Timeout(position) => format!(
            "the run was given up after # s, {}; `timeout` sets how long it may take",
            of_position(position)
        ),
        Kind::LastingFaults => "its faults had not ended # s after the last step".to_owned(),
        Kind::FailedUndo => "its `undo` has not succeeded".to_owned(),
        Kind::Misdelivery(flaws) => {
            format!("# received {}", Vec::from_iter(flaws.iter().copied().map(of_flaw)).join(", "))
        }
        Kind::OverdueCalls => "calls of # that went on after their timeout: #".to_owned(),
        Kind::UncountedLoss => {
            "# misses # messages, but no connection was lost, no node ended, and no drop was counted"
                .to_owned()
        }
        Kind::RefusedMessages(nodes) => {
            let line = |(build, count): &(String, u64)| {
                format!("# refused {} on the {build} build\n", plural(*count, "message"))
            };
            nodes.iter().map(line).collect::<String>()
                + "let each build read the types of the other: see \"Changing messages\" in docs/UPGRADE.md of Regatta"
        }
        Kind::NodeProblem(problem) => format!("on #, {problem}"),
        Kind::LastingNodes => "the nodes had not ended after # s".to_owned(),
        Kind::Exit { ending, .. } => of_ending(ending),
        Kind::Other(text) => text.clone(),
        // No key of `known` can list a limit.
        Kind::Limit(limit) => format!("{limit:?}"),
        // These have only their data. The message of a standstill names a step and a process, which differ between runs.
        Kind::Panic(_) | Kind::Error(_) | Kind::Assertion(_) | Kind::Violation(_) | Kind::Standstill => {
            String::new()
        }
    }
}

fn of_ending(ending: &Ending) -> String {
    match ending {
        Ending::Node(status) => format!("the program of # has ended with {status}"),
        Ending::Simulation(status) => format!("the program of the simulation has ended with {status}"),
        Ending::Command { name, status } => format!("`{name}` has ended with {status}"),
        Ending::Early(name) => {
            format!("`{name}` has ended by itself; if it goes into the background, keep it from doing so")
        }
        Ending::CrashInShutdown { name, status } => {
            format!("`{name}` has crashed in its shutdown, with {status}")
        }
        Ending::UnlistedStatus { name, status, code } => {
            format!("`{name}` has ended its shutdown with {status}, and `stop_status` lacks {code}")
        }
    }
}

fn of_breach(breach: &Breach) -> String {
    let words = match breach {
        Breach::FalseAt(_) => "did not hold # s into the run",
        Breach::TrueAt(_) => "held # s into the run",
        Breach::Late(_) => "did not hold within # s",
        Breach::FalseAfterPoint => "did not hold after its point",
        Breach::FalseAtEnd => "does not hold at the end",
        Breach::NeverTrue => "held in no observation",
        Breach::Mistake { error, .. } => &format!("cannot be evaluated # s into the run ({error})"),
        Breach::PointNotReached => "was never judged: the point that it counts from was not reached",
        Breach::NoObservation => "was never judged: no observation fell into its window",
        Breach::NoFigures => "was never judged: a load had no figures by the end of its window",
        Breach::NoValue => "was never judged: the condition had a value in no observation",
        Breach::PartWithoutValue(part) => {
            &format!("was not fully judged: `{part}` had a value in no observation")
        }
    };
    words.to_owned()
}

fn of_position(position: &Position) -> String {
    match position {
        Position::Start => "while the nodes started".to_owned(),
        Position::Step { verb, .. } => format!("in step # of #, `{verb}`"),
        Position::BeforeLoad { load, after } => {
            format!("while load `{load}` waited for `{after}`, which was not reached")
        }
        Position::Load(load) => format!("while load `{load}` ran"),
    }
}

const fn of_flaw(flaw: Flaw) -> &'static str {
    match flaw {
        Flaw::OutOfOrder => "# messages out of order",
        Flaw::Corrupt => "# corrupt messages",
        Flaw::Duplicate => "# messages twice",
        Flaw::Uninvited => "# signals of links and monitors that had ended",
    }
}
