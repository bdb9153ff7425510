//! Makes the signature that all runs with the same bug share.
//!
//! A signature comes from a finding's subject and kind, and from the [`frozen`] words. It never comes from the message.
//!
//! | Failure | Its signature |
//! |---|---|
//! | a panic | its place, and the error that it passes on, with its `Caused by:` lines |
//! | an error of an entry function | the text of the error |
//! | the end of a program | its status, and the first error in its last burst of output or else its last line; an exception's place |
//! | `always!` | its name and its place |
//! | a checker | the expectation, and the broken rule or the first eight words of the checker's text |
//! | a command as an expectation | the expectation, and the first eight words of its last line that is more than a verdict |

use std::fmt;

use regatta_node::history::masked;
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::{Ending, Kind, Panic, Subject};
use regatta_scenario::secrets::Secrets;
use regatta_text::name_text;

use super::frozen;
use super::place::Place;
use super::wording::{
    complaint, first_words, last_line, last_words, thrown_in, with_causes, without_data, without_names,
};

/// A failure without what differs between the runs that have it. It is one printable line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Signature(String);

impl Signature {
    /// For comparisons. It may have a secret.
    pub(crate) fn of(finding: &Finding) -> Self {
        Self::shown(finding, &Secrets::default())
    }

    /// For reports and keys of `known`.
    pub(super) fn shown(finding: &Finding, secrets: &Secrets) -> Self {
        Self::with(finding, Place::in_source, secrets)
    }

    /// The keys of `known` that match a failure, the narrowest first. Some are written where the source of the service is missing.
    pub(super) fn keys(finding: &Finding, secrets: &Secrets) -> Vec<String> {
        let locators: [fn(&str) -> Place; 2] = [Place::in_source, Place::numbered];
        let mut keys = locators.map(|locate| Self::with(finding, locate, secrets).0).to_vec();
        if let Kind::Panic(Panic { place: Some(place), message, .. }) = &finding.kind {
            // A key may name one message of a place, the value in it, or only the place.
            let message = with_causes(message);
            let value = message.split_once(": ").map_or(&*message, |(_, value)| value);
            for end in [
                format!(": {}", printed(&message, secrets)),
                format!(": {}", printed(value, secrets)),
                String::new(),
            ] {
                keys.extend(
                    locators.map(|locate| name_text(format!("panic in {}{end}", locate(place).name))),
                );
            }
        }
        if let Some(exit) = Exit::of(&finding.kind) {
            keys.push(name_text(format!("{}: {}", exit.head(secrets), exit.reason(secrets))));
        }
        keys
    }

    /// Secrets are hidden in each part by itself, so that no value changes which parts a signature has.
    fn with(finding: &Finding, locate: fn(&str) -> Place, secrets: &Secrets) -> Self {
        let (head, detail) = match (&finding.kind, Exit::of(&finding.kind)) {
            (_, Some(exit)) => {
                let place = thrown_in(&exit.output, secrets).map(|place| format!(", in {place}"));
                (exit.head(secrets), exit.reason(secrets) + &place.unwrap_or_default())
            }
            (Kind::Panic(panic), _) => of_panic(panic, locate, secrets),
            (Kind::Error(error), _) => of_error(error, secrets),
            // A crash in the shutdown.
            (kind @ Kind::Exit { output, .. }, None) => {
                of_error(&format!("{}\n{output}", frozen::sentence(kind)), secrets)
            }
            (Kind::Assertion(place), _) => (finding.subject.to_string(), locate(place).name),
            _ => (finding.subject.to_string(), of_check(finding, secrets)),
        };
        Self(name_text(if detail.is_empty() { head } else { format!("{head}: {detail}") }))
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether a program has ended, or an audit has failed, without printing why.
pub(super) fn is_silent(kind: &Kind) -> bool {
    match kind {
        Kind::Command { output, .. } => complaint(output).is_none(),
        _ => Exit::of(kind).is_some_and(|exit| last_words(&exit.status, &exit.output).is_empty()),
    }
}

/// The end of a program whose signature has its status and the reason in its output.
struct Exit<'a> {
    status: String,
    output: Vec<&'a str>,
}

impl<'a> Exit<'a> {
    fn of(kind: &'a Kind) -> Option<Self> {
        match kind {
            // Its signature is that of an error, with all of the output.
            Kind::Exit { ending: Ending::CrashInShutdown { .. }, .. } => None,
            Kind::Exit { output, .. } => Some(Self { status: frozen::sentence(kind), output: lines(output) }),
            _ => None,
        }
    }

    fn head(&self, secrets: &Secrets) -> String {
        without_data(&secrets.hidden_in_sentence(&self.status))
    }

    fn reason(&self, secrets: &Secrets) -> String {
        printed(&last_line(&self.status, &self.output), secrets)
    }
}

fn of_panic(panic: &Panic, locate: fn(&str) -> Place, secrets: &Secrets) -> (String, String) {
    let message = with_causes(&panic.message);
    let Some(place) = panic.place.as_deref().map(locate) else {
        return ("panic".to_owned(), printed(&message, secrets));
    };

    // One `panic!` is one bug, whatever it fills in. But one `expect` can pass on different errors, after a colon.
    let parts = message.split_once(": ").filter(|(_, value)| value.contains(' ') || !place.fills_in_data());
    let error = parts.map_or("", |(_, error)| error);
    let is_fixed = place.spells_out(&message) || message.starts_with("called `");
    (format!("panic in {}", place.name), printed(if is_fixed { error } else { &message }, secrets))
}

fn of_error(error: &str, secrets: &Secrets) -> (String, String) {
    ("error".to_owned(), printed(&lines(error).join(" "), secrets))
}

/// What follows the name of the subject.
fn of_check(finding: &Finding, secrets: &Secrets) -> String {
    let sentence = frozen::sentence(&finding.kind);
    let hidden = |sentence: &str| secrets.hidden_in_sentence(sentence);
    // A brace would end the first words.
    let gist = |details: &str| first_words(&secrets.hidden(details).replace("{{env.", "env."));

    match (&finding.kind, &finding.subject) {
        (Kind::Violation(details), _) => gist(details),
        (Kind::Command { output, .. }, _) => match complaint(output).as_deref() {
            // A silent command has only its status, and a line such as `[audit] gap` has no first words.
            None => without_data(&hidden(&sentence)),
            Some(line) if first_words(line).is_empty() => printed(line, secrets),
            Some(line) => gist(line),
        },
        (_, subject) if subject.is_always_on() => masked(&without_names(&hidden(&sentence))),
        // A command's output follows the first line.
        (_, Subject::Step { verb, .. }) if verb == "run" => {
            without_data(&hidden(sentence.lines().next().unwrap_or_default()))
        }
        _ => masked(&hidden(&sentence)),
    }
}

/// Text from outside, without its secrets and its data.
fn printed(text: &str, secrets: &Secrets) -> String {
    without_data(&secrets.hidden(text))
}

fn lines(text: &str) -> Vec<&str> {
    text.lines().filter(|line| !line.trim().is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use regatta_scenario::document::finding::{Breach, Flaw, Position};

    use super::*;

    fn exit(ending: Ending, output: &str) -> Kind {
        Kind::Exit { ending, output: output.to_owned() }
    }

    fn command(status: &str) -> Ending {
        Ending::Command { name: "app".into(), status: status.into() }
    }

    fn assert_signatures(subject: &Subject, all: impl IntoIterator<Item = (Kind, &'static str)>) {
        for (kind, expected) in all {
            let found = Finding::failure(subject.clone(), kind, "any message");
            assert_eq!(Signature::of(&found).to_string(), expected);
        }
    }

    #[test]
    fn the_end_of_code_has_the_signature_that_users_have_stored() {
        let panic = |place: Option<&str>| {
            let message = "no page 7\n\nCaused by:\n    0: torn".to_owned();
            Kind::Panic(Panic { place: place.map(str::to_owned), message, at: Duration::ZERO })
        };
        let crash = Ending::CrashInShutdown { name: "app".into(), status: "signal: 11 (SIGSEGV)".into() };
        assert_signatures(
            &Subject::Exit,
            [
                (panic(None), "panic: no page #: torn"),
                (panic(Some("absent.rs:3")), "panic in absent.rs:3: no page #: torn"),
                (Kind::Error("torn record\n\nat byte 12".into()), "error: torn record at byte #"),
                (exit(command("exit status: 1"), "up\ntorn"), "`app` has ended with exit status: 1: torn"),
                (
                    exit(Ending::Node("exit status: 3".into()), "torn"),
                    "the program of # has ended with exit status: 3: torn",
                ),
                (
                    exit(Ending::Simulation("exit status: 3".into()), ""),
                    "the program of the simulation has ended with exit status: 3",
                ),
                (
                    exit(crash, "up\nbye"),
                    "error: `app` has crashed in its shutdown, with signal: 11 (SIGSEGV) up bye",
                ),
            ],
        );
    }

    #[test]
    fn a_failed_check_has_the_signature_that_users_have_stored() {
        let breach = Breach::FalseAt(Duration::from_millis(3_040));
        let command = |output: &str| Kind::Command {
            reason: "`audit` has ended with exit status: 1".into(),
            output: output.into(),
        };
        assert_signatures(
            &Subject::Expectation { id: "e".into() },
            [
                (
                    Kind::Condition { key: "always".into(), breach, source: "size(nodes) == 3".into() },
                    "expectation `e`: `always` did not hold # s into the run: size(nodes) == #",
                ),
                (Kind::Violation("the order 7 is lost [1, 2]".into()), "expectation `e`: the order is lost"),
                (
                    Kind::TooFewAnswers("kv".into()),
                    "expectation `e`: only # of # operations of `kv` were answered, and `answered` is #",
                ),
                (command("up\n3 rows are lost"), "expectation `e`: rows are lost"),
                (command("[audit] gap"), "expectation `e`: [audit] gap"),
                (command(""), "expectation `e`: the command fails: `audit` has ended with exit status: 1"),
            ],
        );
        assert_signatures(
            &Subject::always_on("whole, once, in order"),
            [(
                Kind::Misdelivery(vec![Flaw::OutOfOrder, Flaw::Duplicate]),
                "always on: whole, once, in order: # received # messages out of order, # messages twice",
            )],
        );
        assert_signatures(
            &Subject::Timeout,
            [(
                Kind::Timeout(Position::Step { number: 2, count: 9, verb: "sleep".into() }),
                "timeout: the run was given up after # s, in step # of #, `sleep`; `timeout` sets how long it may take",
            )],
        );
    }

    #[test]
    fn a_late_step_has_the_signature_that_its_message_once_gave_it() {
        let subject = Subject::Step { verb: "stop".into(), id: None };
        for (kind, message) in [
            (Kind::LateStep { awaits_programs: false }, "not done after 0.5 s"),
            (
                Kind::LateStep { awaits_programs: true },
                "not done after 10 s\nthe step also waits while a program is not ready; raise or remove its `within`",
            ),
            (
                Kind::HangingShutdown {
                    node: "n1".into(),
                    left: vec!["`a`".into(), "`b`".into()],
                    by_signal: true,
                },
                "the shutdown hangs: on `n1`, `a`, `b` still ran 2.5 s after SIGTERM\nlet it end sooner, or raise `within`",
            ),
        ] {
            let signature = |kind| Signature::of(&Finding::failure(subject.clone(), kind, "any message"));
            assert_eq!(signature(kind), signature(Kind::Other(message.into())));
        }
    }

    #[test]
    fn an_exception_is_another_bug_in_another_place_and_a_key_without_the_place_matches_both() {
        for trace in [
            "  File \"/a.py\", line LINE, in load\n    assert NAME\n           ^^^\nAssertionError",
            "  File \"/a.py\", line LINE, in NAME\n    rows[0]\nIndexError: list index out of range",
            "TypeError: it is undefined\n    at NAME (/a.js:LINE:3)\n    at main (/a.js:1:1)",
        ] {
            let keys = |name, line| {
                let trace = trace.replace("NAME", name).replace("LINE", line);
                let kind = exit(command("exit status: 1"), &trace);
                Signature::keys(&Finding::failure(Subject::Exit, kind, "any message"), &Secrets::default())
            };
            assert_eq!(keys("lease", "7"), keys("lease", "19"));
            assert_ne!(keys("lease", "7").first(), keys("stamp", "7").first());
            assert_eq!(keys("lease", "7").last(), keys("stamp", "7").last());
        }
    }
}
