//! Reads the kind of a failure from its finding, and makes the signature that all runs with the same bug share.
//!
//! A [`Finding`] is a stored format with only texts, so this file parses what the judges write. The tests of `explore` pass
//! each kind through a real run. Users keep signatures in their files: a changed wording makes a known bug a finding again.

use std::fmt;

use regatta_node::history::{masked, panics};
use regatta_scenario::document::Finding;
use regatta_scenario::secrets::Secrets;
use regatta_text::name_text;

use super::place::Place;
use super::wording::{first_words, last_line, thrown_in, with_causes, without_data, without_names};
use crate::run::play::STANDSTILL;
use crate::run::verdict::{DURING_PANIC, EXITED};

/// How the finding of a checker begins, unless the checker names a rule.
const VIOLATES: &str = "the history violates";
/// How the finding of an expectation `run` begins.
const COMMAND_FAILS: &str = "the command fails: ";
/// How the lines begin that the judges add below an error.
const CONTEXT: [&str; 2] = ["before that, ", "in this run, "];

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
        match Symptom::of(finding) {
            Symptom::Panic { place: Some(place), .. } => {
                keys.extend(locators.map(|locate| name_text(format!("panic in {}", locate(place).name))));
            }
            Symptom::Exit { status, output } => {
                let status_shown = without_data(&secrets.hidden_in_sentence(&status));
                let words = without_data(&secrets.hidden(&last_line(&status, &output)));
                keys.push(name_text(format!("{status_shown}: {words}")));
            }
            _ => {}
        }
        keys
    }

    /// Secrets are hidden only in the parts that the real finding has yielded, so that no value changes the kind of a failure.
    fn with(finding: &Finding, locate: fn(&str) -> Place, secrets: &Secrets) -> Self {
        let Finding { what, message, .. } = finding.real();
        let printed = |text: &str| without_data(&secrets.hidden(text));
        let sentence = |text: &str| secrets.hidden_in_sentence(text);
        let (subject, detail) = match Symptom::of(finding) {
            Symptom::Panic { place: None, message } => ("panic".to_owned(), printed(&message)),
            Symptom::Panic { place: Some(place), message } => {
                let place = locate(place);
                // One `panic!` is one bug, whatever it fills in. But one `expect` can pass on different errors, after a colon.
                let parts =
                    message.split_once(": ").filter(|(label, value)| !place.fills_in_key(label, value));
                let error = parts.map_or("", |(_, error)| error);
                let is_fixed = place.spells_out(&message) || message.starts_with("called `");
                (format!("panic in {}", place.name), printed(if is_fixed { error } else { &message }))
            }
            Symptom::Error(lines) => ("error".to_owned(), printed(&lines.join(" "))),
            Symptom::Exit { status, output } => {
                let place =
                    thrown_in(&output, secrets).map(|place| format!(", in {place}")).unwrap_or_default();
                (without_data(&sentence(&status)), printed(&last_line(&status, &output)) + &place)
            }
            Symptom::Assertion { place } => (what.clone(), locate(place).name),
            // A silent command has only its status, and a line such as `[audit] gap` has no first words.
            Symptom::Violation(line)
                if message.starts_with(COMMAND_FAILS)
                    && (line == message || first_words(line).is_empty()) =>
            {
                (what.clone(), if line == message { without_data(&sentence(line)) } else { printed(line) })
            }
            // A brace would end the first words.
            Symptom::Violation(details) => {
                (what.clone(), first_words(&secrets.hidden(details).replace("{{env.", "env.")))
            }
            // The rest says in which step, and which of several processes is the busiest.
            Symptom::Standstill => (what.clone(), String::new()),
            Symptom::Other if what.starts_with("always on") => {
                (what.clone(), masked(&without_names(&sentence(message))))
            }
            // A command's output follows the first line.
            Symptom::Other if what.starts_with("step `run`") => {
                (what.clone(), without_data(&sentence(message.lines().next().unwrap_or_default())))
            }
            Symptom::Other => (what.clone(), masked(&sentence(message))),
        };
        Self(name_text(if detail.is_empty() { subject } else { format!("{subject}: {detail}") }))
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// How a bug shows. A place is `file:line`.
pub(super) enum Symptom<'a> {
    /// With the first line of its message, and the causes that it lists.
    Panic {
        place: Option<&'a str>,
        message: String,
    },
    /// An entry function has returned the error with these lines.
    Error(Vec<&'a str>),
    /// A program has ended.
    Exit {
        status: String,
        output: Vec<&'a str>,
    },
    /// An `always!` is violated.
    Assertion {
        place: &'a str,
    },
    /// A checker or a command has refused the history with this text.
    Violation(&'a str),
    Standstill,
    Other,
}

impl<'a> Symptom<'a> {
    pub(super) fn of(finding: &'a Finding) -> Self {
        let Finding { what, message, values, .. } = finding.real();
        let values = values.as_deref().unwrap_or_default();
        let details = values.split_once(" s into the run: ").map_or("", |(_, details)| details);

        if what == STANDSTILL {
            Self::Standstill
        } else if what == EXITED {
            Self::of_end(message, values, details)
        } else if let Some((place, message)) = panics::parse(message, values) {
            Self::Panic { place, message: with_causes(message, values) }
        } else if let Some(place) = message.strip_prefix("a handler or an effect has panicked at ") {
            Self::Panic {
                place: Some(place),
                message: with_causes(details.lines().next().unwrap_or_default(), details),
            }
        } else if let Some(place) = message.strip_prefix("`always!` is violated at ") {
            Self::Assertion { place }
        } else if message.starts_with(VIOLATES) {
            Self::Violation(values)
        } else if message.starts_with(COMMAND_FAILS) {
            Self::Violation(own_lines(values).pop().unwrap_or(message))
        } else {
            Self::Other
        }
    }

    fn of_end(message: &str, values: &'a str, error: &'a str) -> Self {
        if let Some((place, message)) = values.strip_prefix(DURING_PANIC).and_then(panics::parse_description)
        {
            return Self::Panic { place, message: with_causes(message, values) };
        }
        if !message.starts_with("a service ") {
            // The name is that of a node, and advice follows the semicolon.
            let status = without_names(message.split([';', '\n']).next().unwrap_or_default());
            return Self::Exit { status, output: own_lines(values) };
        }
        match &own_lines(error)[..] {
            [status, output @ ..] if status.contains("` has ended ") => {
                Self::Exit { status: (*status).to_owned(), output: output.to_vec() }
            }
            error => Self::Error(error.to_vec()),
        }
    }

    /// Whether some code of the service no longer runs after it.
    pub(super) const fn ends_code(&self) -> bool {
        matches!(self, Self::Panic { .. } | Self::Error(_) | Self::Exit { .. })
    }
}

/// The lines of an error or of some output, without those that the judges have added.
fn own_lines(text: &str) -> Vec<&str> {
    let own = text.lines().take_while(|line| !CONTEXT.iter().any(|start| line.starts_with(start)));
    own.filter(|line| !line.trim().is_empty()).collect()
}

/// When a failure occurred, in seconds since the start of the run, if its finding says so.
pub(super) fn seconds_of(finding: &Finding) -> Option<f64> {
    let line = finding.real().values.as_ref()?.lines().next()?;
    let of_check = line.split_once(" s into the run").and_then(|(before, _)| before.rsplit(' ').next());
    of_check.or_else(|| line.split_once(" panicked at ")?.1.split(' ').next())?.parse().ok()
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::Outcome;

    use super::*;
    use crate::run::session::finding;

    #[test]
    fn an_exception_is_another_bug_in_another_place_and_a_key_without_the_place_matches_both() {
        for trace in [
            "  File \"/a.py\", line LINE, in load\n    assert NAME\n           ^^^\nAssertionError",
            "  File \"/a.py\", line LINE, in NAME\n    rows[0]\nIndexError: list index out of range",
            "TypeError: it is undefined\n    at NAME (/a.js:LINE:3)\n    at main (/a.js:1:1)",
        ] {
            let keys = |name, line| {
                let trace = trace.replace("NAME", name).replace("LINE", line);
                let values =
                    format!("on `n`, 1 s into the run: `app` has ended with exit status: 1\n{trace}");
                let ended = finding(Outcome::Fail, EXITED, "a service has ended with an error");
                Signature::keys(&Finding { values: Some(values), ..ended }, &Secrets::default())
            };
            assert_eq!(keys("lease", "7"), keys("lease", "19"));
            assert_ne!(keys("lease", "7").first(), keys("stamp", "7").first());
            assert_eq!(keys("lease", "7").last(), keys("stamp", "7").last());
        }
    }
}
