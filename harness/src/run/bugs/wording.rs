//! Removes from a message what differs between runs with the same bug: numbers, ids, keys and temporary paths.

use regatta_node::history::{Tail, masked};
use regatta_os::files::without_temporary_names;
use regatta_scenario::secrets::Secrets;

/// The characters of a message that tell bugs apart. Later ones tend to be a dump of data.
const CHARS_MAX: usize = 200;
/// How many words of a checker's text tell its findings apart. Later ones tend to be data.
const WORDS_OF_CHECKER: usize = 8;
/// After these words, a number says which error it is.
const BEFORE_CODES: [&str; 5] = ["code", "errno", "error", "signal", "status"];
/// Words that look like hexadecimal numbers.
const HEX_WORDS: [&str; 8] = ["add", "added", "bad", "be", "db", "dead", "fd", "feed"];
/// What follows these words is data, even after a colon or with a slash.
const BEFORE_KEYS: [&str; 3] = ["id", "key", "name"];
/// What is quoted after these words is a part of the service, and says which error it is.
const BEFORE_PARTS: [&str; 7] = ["a", "an", "called", "column", "field", "file", "table"];
/// The words with which scripts and test runners only sum up.
const OF_A_VERDICT: [&str; 16] = [
    "audit", "check", "error", "errors", "fail", "failed", "failure", "failures", "in", "not", "ok",
    "passed", "ran", "s", "test", "tests",
];
/// How the crate `tempfile` begins a name, and how many random characters follow.
const TEMPORARY: (&str, usize) = (".tmp", 6);

/// The message on one line, with `#` for each piece of data.
pub(super) fn without_data(message: &str) -> String {
    let message = without_random_names(&without_temporary_names(message));
    let message = ['"', '`', '\''].into_iter().fold(message, |text, quote| without_keys(&text, quote));
    let is_separator = |char: char| !char.is_alphanumeric() && char != '-';

    let mut text = String::new();
    let mut word_before = String::new();
    for piece in message.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let is_code = BEFORE_CODES.contains(&&*word_before) && word.parse::<i16>().is_ok();
        let shown = if is_code { word.to_owned() } else { without_number(word) };

        // Fractions, addresses and lists have any number of parts.
        let list = text.trim_end_matches([' ', ',', '.', ':']);
        if shown == "#" && list.ends_with('#') {
            text.truncate(list.len());
        } else {
            text += &shown;
        }
        text += &piece[word.len()..];
        if !word.is_empty() {
            word_before = word.to_lowercase();
        }
    }
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(CHARS_MAX).collect()
}

/// The first line of a panic, with the causes that anyhow and eyre list further down.
pub(super) fn with_causes(message: &str) -> String {
    let below = message.lines().skip_while(|line| line.trim() != "Caused by:").skip(1);
    let causes =
        below.take_while(|line| line.starts_with(' ')).map(|line| match line.trim().split_once(": ") {
            Some((number, cause)) if number.parse::<usize>().is_ok() => cause,
            _ => line.trim(),
        });
    message.lines().take(1).chain(causes).collect::<Vec<_>>().join(": ")
}

/// Whether a text ends with a word such as `key` or `user_id`.
fn announces_key(text: &str) -> bool {
    BEFORE_KEYS.contains(&&*last_word(text))
}

/// The first words of what a checker has found. One checker may find different things, such as a lost order or a double charge.
pub(super) fn first_words(details: &str) -> String {
    let sentence = details.split(['\n', '[', '{', '(']).next().unwrap_or_default();
    let sentence = without_data(&without_names(sentence));
    let words = sentence.split_whitespace().map(|word| word.trim_end_matches([',', ':', ';', '.']));
    let words = words.filter(|word| word.chars().all(char::is_alphabetic) && !word.is_empty());
    words.take(WORDS_OF_CHECKER).collect::<Vec<_>>().join(" ")
}

/// The last line of an audit that says what is wrong, without the counts that are 0. All failures of an audit share a line such as
/// `FAILED`, and `lost=3 twice=0` is another failure than `lost=0 twice=3`.
pub(super) fn complaint(output: &str) -> Option<String> {
    let is_verdict = |word: &str| word.is_empty() || OF_A_VERDICT.contains(&&*word.to_lowercase());
    let mut lines = output.lines().rev().map(without_zero_counts);
    lines.find(|line| !line.split(|char: char| !char.is_alphabetic()).all(is_verdict))
}

fn without_zero_counts(line: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    for word in line.split_whitespace() {
        let bare = word.trim_end_matches([',', ';']);
        if bare == "0" && kept.last().is_some_and(|name| name.ends_with(':')) {
            kept.pop();
        } else if !bare.ends_with("=0") {
            kept.push(word);
        }
    }
    kept.join(" ")
}

/// A text without what stands between backticks.
pub(super) fn without_names(text: &str) -> String {
    text.split('`').step_by(2).collect::<Vec<_>>().join("#")
}

/// The [`last_line`] without its data.
pub(super) fn last_words(status: &str, output: &[&str]) -> String {
    without_data(&last_line(status, output))
}

/// The part of a program's output that most likely says why it has ended with this status.
pub(super) fn last_line(status: &str, output: &[&str]) -> String {
    let complaint = Tail::reason(output);
    // A signal ends a program after any line, unless the program aborts by itself.
    let last_line = output.last().filter(|_| !status.contains("signal") || status.contains("SIGABRT"));
    complaint.as_deref().or(last_line.copied()).unwrap_or_default().to_owned()
}

/// Where the error in a program's output was thrown. Unrelated bugs share a message such as `AssertionError`.
pub(super) fn thrown_in(output: &[&str], secrets: &Secrets) -> Option<String> {
    let (frame, code) = Tail::frame(output)?.split_first()?;
    if let Some(frame) = frame.trim_start().strip_prefix("at ") {
        return frame.split_once('(').map(|(function, _)| without_data(&secrets.hidden(function)));
    }

    let (_, function) = frame.rsplit_once(", in ")?;
    let code = code.first().map(|code| format!(", `{}`", code.trim())).unwrap_or_default();
    Some(secrets.hidden(&format!("{function}{code}")).chars().take(CHARS_MAX).collect())
}

fn without_number(word: &str) -> String {
    let is_digit = |char: char| char.is_ascii_digit();
    let is_hex = word.len() > 1
        && word.chars().all(|char| char.is_ascii_hexdigit() || char == '-')
        && !HEX_WORDS.contains(&&*word.to_lowercase());
    // In `utf8` or `segment-12`, the letters are no data.
    let stem = word.trim_end_matches(is_digit);
    if is_hex || stem.contains(is_digit) { "#".to_owned() } else { masked(word) }
}

/// Replaces a quoted word within a sentence, as in `the key "pear" is lost`. In `Corrupt("header")`, the word is the error.
fn without_keys(message: &str, quote: char) -> String {
    // The space tells an opening quote from an apostrophe.
    let opening = format!(" {quote}");
    let mut text = String::new();
    let mut rest = message;
    while let Some((before, after)) = rest.split_once(&opening)
        && let Some((quoted, after)) = after.split_once(quote)
    {
        text += &format!("{before} {quote}{}{quote}", if is_key(before, quoted) { "#" } else { quoted });
        rest = after;
    }
    text + rest
}

fn is_key(before: &str, quoted: &str) -> bool {
    let word = last_word(before);
    let is_path = quoted.contains(['/', '.']) && !quoted.contains('@');
    let is_in_sentence = !word.is_empty() && !BEFORE_PARTS.contains(&&*word);
    !quoted.contains(' ') && (announces_key(before.trim_end_matches(':')) || is_in_sentence && !is_path)
}

/// The letters at the end of a text, in lowercase.
fn last_word(text: &str) -> String {
    text.rsplit(|char: char| !char.is_alphabetic()).next().unwrap_or_default().to_lowercase()
}

fn without_random_names(message: &str) -> String {
    let (prefix, length) = TEMPORARY;
    let parts = message.split(prefix).enumerate().map(|(index, part)| {
        let rest = part.trim_start_matches(|char: char| char.is_ascii_alphanumeric());
        if index > 0 && part.len() - rest.len() == length { format!("#{rest}") } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join(prefix)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn data_makes_no_other_message() {
        for (one, other) in [
            ("bad checksum 0a1b2c3d", "bad checksum fedcbafe"),
            ("at 0x7f, after 12ms", "at 0xff, after 1.5s"),
            ("no 67e55044-abcd-426f-9247-bb680e5fe0c8", "no a1a2a3a4-b1b2-c1c2-d1d2-d3d4d5d6d7d8"),
            ("order `pear` is lost", "order `plum` is lost"),
            ("can't find 'pear'", "can't find 'plum'"),
            ("Missing { key: \"a/pear\" }", "Missing { key: \"a/plum\" }"),
            ("torn file /n/.tmpIPdSAu", "torn file /n/.tmp3dF0nz"),
            ("cannot parse \"/n1/wal-7\"", "cannot parse \"/n2/wal-12\""),
            ("n1 lacks [1, 2, -3]", "n12 lacks [7]"),
            ("the key \"pear\" is lost", "the key \"größe\" is lost"),
        ] {
            assert_eq!(without_data(one), without_data(other));
        }
    }

    #[test]
    fn words_and_error_codes_make_another_message() {
        for (one, other) in [
            ("no header", "no footer"),
            ("cannot parse \"/n/wal\"", "cannot parse \"/n/manifest\""),
            ("cannot parse 'wal.log'", "cannot parse 'index.log'"),
            ("missing field `term`", "missing field `vote`"),
            ("Custom { error: \"torn\" }", "Custom { error: \"empty\" }"),
            ("bad node", "dead node"),
            ("exit status: 1", "exit status: 2"),
            ("Corrupt(\"header\")", "Corrupt(\"index\")"),
            ("it says \"no header\"", "it says \"torn record\""),
        ] {
            assert_ne!(without_data(one), without_data(other));
        }
        assert_ne!(first_words("the order 7 is lost"), first_words("the order 7 is charged twice"));
    }

    #[test]
    fn the_complaint_of_an_audit_is_neither_its_verdict_nor_a_count_of_nothing() {
        for (output, expected) in [
            ("no receipt\nFAILED", Some("no receipt")),
            (
                "AssertionError: lost\n---\nRan 2 tests in 0.1s\n\nFAILED (failures=1)",
                Some("AssertionError: lost"),
            ),
            ("lost=3 twice=0", Some("lost=3")),
            ("lost: 0, twice: 3", Some("twice: 3")),
            ("1 failed, 2 passed in 0.1s", None),
        ] {
            assert_eq!(complaint(output).as_deref(), expected);
        }
    }

    #[test]
    fn the_reason_of_a_program_is_its_complaint_or_else_its_last_line() {
        let log = ["2 Jan [71] FATAL: no page 12", "2 Jan [71] shut down"];
        assert_eq!(last_words("exit status: 1", &log), "FATAL: no page #");
        assert_eq!(last_words("exit status: 1", &["ready", "torn record"]), "torn record");
        assert_eq!(last_words("signal: 11", &["ready"]), "");
    }

    #[test]
    fn an_exception_from_a_library_has_the_place_of_the_service_that_called_it() {
        let python =
            "  File \"/usr/lib/python3.11/json/decoder.py\", line 3, in decode\n    scan()\n    ^^^^\n"
                .repeat(3);
        let node = "    at JSON.parse (<anonymous>)\n".repeat(3);
        let callers = "\n    at run (node:internal/main:1:1)".repeat(9);
        for (trace, place) in [
            (
                format!(
                    "Traceback:\n  File \"/a.py\", line 1, in orders\n    load(f)\n{python}JSONDecodeError: torn"
                ),
                "orders, `load(f)`",
            ),
            (format!("Traceback:\n{python}JSONDecodeError: torn"), "decode, `scan()`"),
            (format!("SyntaxError: torn\n{node}    at orders (/a.js:1:1){callers}"), "orders"),
        ] {
            let tail: Tail = trace.lines().map(|line| (Duration::ZERO, line)).collect();
            assert_eq!(thrown_in(&tail.excerpt(), &Secrets::default()).as_deref(), Some(place), "{trace}");
        }
    }

    /// The reason that a finding gets from these bursts of output.
    fn reason(bursts: &[&str]) -> String {
        let timed = (0..).map(Duration::from_secs).zip(bursts);
        let tail: Tail = timed.flat_map(|(at, text)| text.lines().map(move |line| (at, line))).collect();
        last_words("exit status: 1", &tail.excerpt())
    }

    #[test]
    fn the_reason_is_the_first_error_of_the_last_burst() {
        for count in 0..80 {
            let notes = "0:30 [Note] closing\n".repeat(count);
            let burst = format!("0:30 [ERROR] torn page 59\n{notes}0:30 [ERROR] Aborting");
            assert_eq!(reason(&["0:29 FATAL: no such user", &burst]), "[ERROR] torn page #");
            assert_eq!(reason(&[&format!("it panicked at x.rs:\ntorn\n{notes}")]), "panicked at x.rs: torn");
        }
        assert_eq!(reason(&["FATAL: torn", "shut down"]), "FATAL: torn");
    }

    #[test]
    fn a_milder_error_a_note_or_a_stack_frame_does_not_hide_the_reason() {
        for (output, expected) in [
            ("ERROR: duplicate\nFATAL: starting up\nPANIC: torn\nPANIC: again", "PANIC: torn"),
            ("[Note] panic on error is off\n[ERROR] torn", "[ERROR] torn"),
            ("Traceback:\n    raise ValueError(why)\nValueError: torn", "ValueError: torn"),
            ("  1.000000 ERROR torn\n  1.000000 ERROR giving up", "ERROR torn"),
            ("[ERROR] torn\ndb(handle_fatal_signal+0x1c7)", "[ERROR] torn"),
            ("Assertion failure in purge\n[ERROR] got signal 6", "Assertion failure in purge"),
            ("WARN read error: torn\nbye", "error: torn"),
        ] {
            assert_eq!(reason(&[output]), expected);
        }
    }
}
