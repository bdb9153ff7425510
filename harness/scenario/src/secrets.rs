//! Finds the values of a scenario's `{{env.NAME}}` in a text, and puts their placeholders back.
//!
//! Programs and reports cut, escape and split what they print. So the search is for each value in its usual encodings, and for any
//! long stretch of those.

use std::collections::HashMap;
use std::path::Path;
use std::{env, iter};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;

use crate::Scenario;

/// The values that a scenario takes from the environment.
#[derive(Default)]
pub struct Secrets {
    /// The texts to look for, by their first bytes.
    traces: HashMap<[u8; BYTES_MIN], Vec<Trace>>,
}

/// A text that gives a value away, or a part of it.
struct Trace {
    text: String,
    variable: String,
}

impl Secrets {
    /// Reads the variables of this process.
    #[must_use]
    pub fn of(scenario: &Scenario) -> Self {
        let mut secrets = Self::default();
        for name in scenario.variables() {
            secrets.add(name, &env::var_os(name).unwrap_or_default().to_string_lossy(), &scenario.source);
        }
        secrets
    }

    /// Replaces each trace of a value by its placeholder. Returns whether there was one.
    pub fn hide(&self, text: &mut String) -> bool {
        let mut hidden = String::new();
        let mut done = 0;
        for (at, start) in text.as_bytes().windows(BYTES_MIN).enumerate() {
            let candidates = self.traces.get(start).into_iter().flatten();
            for trace in candidates.filter(|trace| trace.is_at(text, at)) {
                // Stretches that overlap share one placeholder.
                if at >= done {
                    hidden.extend([&text[done..at], "{{env.", &trace.variable, "}}"]);
                }
                done = done.max(at + trace.text.len());
            }
        }

        if done > 0 {
            text.replace_range(..done, &hidden);
        }
        done > 0
    }

    /// The same for each text within a value.
    pub fn hide_in_json(&self, value: &mut Value) -> bool {
        match value {
            Value::String(text) => self.hide(text),
            Value::Array(all) => all.iter_mut().fold(false, |any, it| self.hide_in_json(it) | any),
            Value::Object(all) => all.values_mut().fold(false, |any, it| self.hide_in_json(it) | any),
            _ => false,
        }
    }

    /// `source` is stored as it is, so what it contains is no secret. That keeps the names of nodes and processes intact.
    fn add(&mut self, variable: &str, value: &str, source: &str) {
        // A part of such a path, as `/usr/local/bin`, is a part of many others.
        let is_path =
            env::split_paths(value).any(|it| it.is_absolute() && it != Path::new("/") && it.exists());
        let wholes = iter::once(value.trim()).chain(password_in(value));
        let forms = wholes.filter(|it| it.len() >= BYTES_MIN && !source.contains(it)).flat_map(encodings);

        for form in forms {
            let texts = if is_path { vec![form.as_str()] } else { stretches(&form) };
            for text in texts.into_iter().filter(|text| !source.contains(text)) {
                let Some(start) = text.as_bytes().first_chunk() else { continue };
                let alike = self.traces.entry(*start).or_default();
                if alike.iter().all(|trace| trace.text != text) {
                    alike.push(Trace { text: text.to_owned(), variable: variable.to_owned() });
                }
            }
        }
    }
}

impl Trace {
    fn is_at(&self, text: &str, at: usize) -> bool {
        let is_digit = |letter: char| letter.is_ascii_digit();
        let is_within_number = || {
            self.text.chars().all(is_digit)
                && self.text.len() < STRETCH_CHARS
                && (text[..at].ends_with(is_digit) || text[at + self.text.len()..].starts_with(is_digit))
        };
        // The digits of a port occur in times by chance.
        text.as_bytes()[at..].starts_with(self.text.as_bytes()) && !is_within_number()
    }
}

/// The password of a URL, which a program may print by itself.
fn password_in(value: &str) -> Option<&str> {
    let (user_and_password, _) = value.split_once("://")?.1.rsplit_once('@')?;
    Some(user_and_password.split_once(':')?.1)
}

/// A value as it is, and as it looks within a string of JSON, a URL, and Base64.
fn encodings(value: &str) -> Vec<String> {
    let quoted = Value::from(value).to_string();
    let in_url = value.bytes().map(|byte| {
        // The unreserved characters of RFC 3986, section 2.3.
        let is_plain = byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        if is_plain { char::from(byte).to_string() } else { format!("%{byte:02X}") }
    });
    let mut all = vec![value.to_owned(), quoted[1..quoted.len() - 1].to_owned(), in_url.collect()];

    // Base64 encodes three bytes at a time, and the value may begin at any of them, as after `user:`.
    for before in 0..3 {
        let encoded = STANDARD_NO_PAD.encode([&[0; 2][..before], value.as_bytes()].concat());
        let of_value_alone = (8 * before).div_ceil(6)..8 * (before + value.len()) / 6;
        all.push(encoded[of_value_alone].to_owned());
    }
    all
}

/// Each stretch of [`STRETCH_CHARS`], or the whole of a shorter text.
fn stretches(text: &str) -> Vec<&str> {
    let starts = text.char_indices().map(|(at, _)| at);
    let ends = starts.clone().skip(STRETCH_CHARS).chain([text.len()]);
    starts.zip(ends).map(|(start, end)| &text[start..end]).collect()
}

/// A shorter value occurs everywhere by chance, and the places of its placeholder would give it away.
const BYTES_MIN: usize = 4;
/// Longer than the words that a value shares with other texts, such as `postgresql` and `localhost`.
const STRETCH_CHARS: usize = 12;

#[cfg(test)]
mod tests {
    use super::*;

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
            let mut secrets = Secrets::default();
            secrets.add("A", value, "node = [{ name = 'server' }]");

            let mut hidden = text.clone();
            assert_eq!(secrets.hide(&mut hidden), text != expected);
            assert_eq!(hidden, expected);
        }
    }
}
