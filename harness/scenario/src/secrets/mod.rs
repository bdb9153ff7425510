//! Finds the values of a scenario's `{{env.NAME}}` in a text, and puts their placeholders back.
//!
//! Only text from outside can hold a secret. But a value such as `info` or `1000` also occurs in the harness's own words. So the
//! caller says which places of a text are the harness's, and a plain word or number stays there. Anything else is hidden in every
//! place, so that a caller who is wrong about a place cannot leak a token.
//!
//! | File | Job |
//! |---|---|
//! | `escapes` | undoes the escapes of URLs, strings and XML |
//! | `passwords` | finds the credentials within a connection string |

mod escapes;
mod passwords;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::{env, iter};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use self::escapes::readings;
pub use self::passwords::{names_credential, passwords_in};
use crate::Scenario;

/// The values that a scenario takes from the environment.
#[derive(Default)]
pub struct Secrets {
    /// What to look for, by its first bytes. A new hash map would change the seeds of a simulated service.
    traces: BTreeMap<[u8; BYTES_MIN], Vec<Trace>>,
}

/// Bytes that give a value away, or a part of it.
#[derive(PartialEq)]
struct Trace {
    bytes: Vec<u8>,
    place: Place,
    variable: String,
}

/// Where a trace counts.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Anywhere,
    /// It is the short start of a value.
    BeforeCut,
    /// It is the short end of a value.
    AfterCut,
}

impl Secrets {
    /// Reads the scenario's variables.
    #[must_use]
    pub fn of(scenario: &Scenario) -> Self {
        let mut secrets = Self::default();
        for name in scenario.variables() {
            secrets.add(
                name,
                &scenario.environment.get(name).unwrap_or_default().to_string_lossy(),
                &scenario.source,
            );
        }
        secrets
    }

    /// A text from outside, with a placeholder for each trace of a value.
    #[must_use]
    pub fn hidden(&self, text: &str) -> String {
        self.hidden_except(text, |_| false)
    }

    /// The same for a sentence of the harness. What that takes from outside is quoted, is a path, or follows a colon or a line break.
    #[must_use]
    pub fn hidden_in_sentence(&self, text: &str) -> String {
        let own_end = [": ", "\n"].iter().filter_map(|mark| text.find(mark)).min().unwrap_or(text.len());
        self.hidden_except(text, |at| {
            let before = &text[..at];
            let is_quoted = || ['"', '`'].iter().any(|quote| before.matches(*quote).count() % 2 == 1);
            let is_path = || before.rsplit(' ').next().is_some_and(|word| word.contains('/'));
            at < own_end && !is_quoted() && !is_path()
        })
    }

    /// The same, where `is_own` says whether the byte at an offset was written by the harness.
    #[must_use]
    pub fn hidden_except(&self, text: &str, is_own: impl Fn(usize) -> bool) -> String {
        let mut hidden = String::new();
        let mut done = 0;
        for (span, variable) in self.find(text) {
            if !(is_plain(&text[span.clone()]) && is_own(span.start)) {
                hidden.extend([&text[done..span.start], "{{env.", variable, "}}"]);
                done = span.end;
            }
        }
        hidden + &text[done..]
    }

    /// The places of all traces in order, each with its variable. Those that overlap are joined.
    fn find(&self, text: &str) -> Vec<(Range<usize>, &str)> {
        if self.traces.is_empty() {
            return Vec::new();
        }
        let mut found = Vec::new();
        for reading in readings(text) {
            for (at, first) in reading.bytes.windows(BYTES_MIN).enumerate() {
                let candidates = self.traces.get(first).into_iter().flatten();
                for trace in candidates.filter(|trace| trace.is_at(&reading.bytes, at)) {
                    let start = text.floor_char_boundary(reading.offsets[at]);
                    let end = text.ceil_char_boundary(reading.offsets[at + trace.bytes.len()]);
                    found.push((start..end, trace.variable.as_str()));
                }
            }
        }

        found.sort_by_key(|(span, _)| span.start);
        found.dedup_by(|(next, _), (span, _)| {
            let overlaps = next.start < span.end;
            if overlaps {
                span.end = span.end.max(next.end);
            }
            overlaps
        });
        found
    }

    /// `source` is stored as it is, so what it contains is no secret. That keeps the names of nodes and processes intact.
    fn add(&mut self, variable: &str, value: &str, source: &str) {
        // A part of such a path, as `/usr/local/bin`, is a part of many others.
        let is_path =
            env::split_paths(value).any(|it| it.is_absolute() && it != Path::new("/") && it.exists());
        let is_secret = |bytes: &[u8]| {
            bytes.len() >= BYTES_MIN && !str::from_utf8(bytes).is_ok_and(|text| source.contains(text))
        };

        let wholes = iter::once(value.trim()).chain(passwords_in(value).into_iter().map(|span| &value[span]));
        for form in wholes.filter(|it| is_secret(it.as_bytes())).flat_map(forms) {
            let all = if is_path { vec![(&form[..], Place::Anywhere)] } else { parts(&form) };
            for (bytes, place) in all.into_iter().filter(|(bytes, _)| is_secret(bytes)) {
                let first = *bytes.first_chunk().expect("a secret has so many bytes");
                let trace = Trace { bytes: bytes.to_vec(), place, variable: variable.to_owned() };
                let alike = self.traces.entry(first).or_default();
                if !alike.contains(&trace) {
                    alike.push(trace);
                }
            }
        }
    }
}

impl Trace {
    fn is_at(&self, text: &[u8], at: usize) -> bool {
        let (before, rest) = text.split_at(at);
        let Some(after) = rest.strip_prefix(&self.bytes[..]) else { return false };
        match self.place {
            // The digits of a port occur in times by chance.
            Place::Anywhere if is_short_number(&self.bytes) => {
                !before.last().into_iter().chain(after.first()).any(u8::is_ascii_digit)
            }
            Place::Anywhere => true,
            Place::BeforeCut => {
                // The cut may go through an escape, as through `\u00fc`.
                let torn_max = if matches!(after.first(), Some(b'%' | b'\\')) { 5 } else { 0 };
                let mut rests = (0..=torn_max).filter_map(|torn| after.get(torn..));
                rests.any(|rest| CUTS.iter().any(|cut| rest.starts_with(cut.as_bytes())))
            }
            Place::AfterCut => CUTS.iter().any(|cut| before.ends_with(cut.as_bytes())),
        }
    }
}

/// At most so many bytes of a text from outside. A cut text ends with `…`, by which the search finds the start of a value there.
#[must_use]
pub fn cut(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(bytes_max.saturating_sub('…'.len_utf8()))])
}

/// Whether the harness itself may have written this: a short number, or a word such as `info`, `GET` or `power-cut`.
fn is_plain(text: &str) -> bool {
    let letters = || text.bytes().filter(|byte| !b" -_".contains(byte));
    let is_word = letters().all(|it| it.is_ascii_alphabetic())
        && (letters().skip(1).all(|it| it.is_ascii_lowercase())
            || letters().all(|it| it.is_ascii_uppercase()));
    is_word && text.len() <= WORD_BYTES_MAX || is_short_number(text.as_bytes())
}

fn is_short_number(bytes: &[u8]) -> bool {
    bytes.len() < STRETCH_BYTES && bytes.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.')
}

/// A value as it is, without its own escapes, and in Base64.
fn forms(value: &str) -> Vec<Vec<u8>> {
    let mut all = Vec::from_iter(readings(value).map(|reading| reading.bytes));

    // Base64 encodes three bytes at a time, and the value may begin at any of them, as after `user:`.
    for bytes in [value.as_bytes().to_vec()].into_iter().chain(all.get(1).cloned()) {
        for (before, alphabet) in (0..3).flat_map(|it| [(it, &STANDARD_NO_PAD), (it, &URL_SAFE_NO_PAD)]) {
            let encoded = alphabet.encode([&[0; 2][..before], &bytes].concat());
            let of_value_alone = (8 * before).div_ceil(6)..8 * (before + bytes.len()) / 6;
            all.extend(readings(&encoded[of_value_alone]).map(|reading| reading.bytes));
        }
    }
    all
}

/// Each stretch of [`STRETCH_BYTES`], or the whole of a shorter form, and the shorter pieces that a cut may leave of it.
fn parts(form: &[u8]) -> Vec<(&[u8], Place)> {
    let length = form.len().clamp(1, STRETCH_BYTES);
    let pieces = (BYTES_MIN..length)
        .flat_map(|it| [(&form[..it], Place::BeforeCut), (&form[form.len() - it..], Place::AfterCut)]);
    form.windows(length).map(|stretch| (stretch, Place::Anywhere)).chain(pieces).collect()
}

/// A shorter value occurs everywhere by chance, and the places of its placeholder would give it away.
const BYTES_MIN: usize = 4;
/// Longer than the words that a value shares with other texts, such as `postgresql` and `localhost`.
const STRETCH_BYTES: usize = 12;
/// Enough for `strict-serializable`.
const WORD_BYTES_MAX: usize = 19;
/// What stands where a text was cut. The last one is that of a system call.
const CUTS: [&str; 3] = ["…", "...", "\"..."];

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets(value: &str) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add("A", value, "node = [{ name = 'server' }]");
        secrets
    }

    #[test]
    fn a_value_is_found_whole_in_part_and_encoded_and_other_texts_stay() {
        let token = "0123456789abcdefghijklmnöpqrstuvwxyz";
        for (value, text, expected) in [
            (token, format!("ä {token}, {token}"), "ä {{env.A}}, {{env.A}}"),
            (token, format!("cut: {}…", &token[..14]), "cut: {{env.A}}…"),
            ("p@ss\"w", r#"p@ss"w p@ss\"w p%40ss%22w"#.to_owned(), "{{env.A}} {{env.A}} {{env.A}}"),
            ("open sesame", "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==".to_owned(), "Basic QWxhZGRpbjp{{env.A}}Q=="),
            ("postgres://ann:word@db/shop", "postgres: bad word".to_owned(), "postgres: bad {{env.A}}"),
            ("8080", "1.808012 at :8080".to_owned(), "1.808012 at :{{env.A}}"),
            ("1", "status 1".to_owned(), "status 1"),
            ("server", "on `server`".to_owned(), "on `server`"),
        ] {
            assert_eq!(secrets(value).hidden(&text), expected);
        }
    }

    #[test]
    fn each_character_may_have_any_of_its_spellings() {
        for (value, text) in [
            ("ü/a b!", "%c3%bc%2fa%20b%21"),
            ("ü/a b!", "%C3%BC%2Fa+b!"),
            ("ü/a b!", r"\u00fc\/a b!"),
            ("ü/a b!", r"\xc3\xbc/a b!"),
            ("ü/a b!", r"\\u00FC%252Fa+b!"),
            ("🔑<&'\n1", r"\ud83d\udd11&lt;&amp;&#39;\n1"),
            ("🔑<&'\n1", r"\u{1f511}<&\'\n1"),
            (r"a\b%41+", r"a\\b%41+"),
            (r"a\b%41+", "a%5Cb%2541%2B"),
        ] {
            assert_eq!(secrets(value).hidden(&format!("100%{text}.")), "100%{{env.A}}.", "{text}");
        }
    }

    #[test]
    fn the_password_of_a_connection_string_is_found_by_itself() {
        for value in [
            "postgres://ann:p%40ss1@db/shop?application_name=a@b",
            "postgres://db/shop?user=ann&password=p%40ss1&sslmode=disable",
            "host=db password=p@ss1 user=ann",
            "host=db password = 'p@ss1' user=ann",
            "Server=db;Pwd=p@ss1;",
            "ann:p@ss1@tcp(db)/shop",
        ] {
            assert_eq!(secrets(value).hidden("ann, db, p@ss1."), "ann, db, {{env.A}}.", "{value}");
        }
    }

    #[test]
    fn what_a_cut_leaves_of_a_value_is_found() {
        let hidden = secrets("hunter2/xyzQW").hidden("xhunte… hunter2%2… …yzQW \"hunt\"... a hunter");
        assert_eq!(hidden, "x{{env.A}}… {{env.A}}%2… …{{env.A}} \"{{env.A}}\"... a hunter");
    }

    #[test]
    fn a_plain_word_stays_in_the_words_of_the_harness_and_a_token_stays_nowhere() {
        let sentence = "a X in /tmp/X prints \"X\", and the X says: X";
        let hidden = |value| secrets(value).hidden_in_sentence(&sentence.replace('X', value));
        assert_eq!(
            hidden("service"),
            "a service in /tmp/{{env.A}} prints \"{{env.A}}\", and the service says: {{env.A}}"
        );
        assert_eq!(hidden("s3rvice"), sentence.replace('X', "{{env.A}}"));
    }
}
