//! Versions of stored documents: the one way to read them, and to decide whether a file may be replaced.
//!
//! A document names its format in the field `schema`, as `regatta.run/2`; without that field it is of version 1. A changed
//! shape gets the next number, and a step in the [`migration`]. A later version is neither read nor replaced.
//!
//! When you change a format, also add what the last release wrote to `harness/cli/tests/data/released`.

use std::io;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

use super::migration;
use crate::{name_text, read_text};

/// A format of JSON documents, in the version that this program writes.
///
/// ```
/// use regatta_scenario::document::format::Format;
///
/// const POINT: Format = Format::new("point/2");
///
/// let point: serde_json::Value = POINT.parse(r#"{"schema": "point/1", "x": 3}"#)?;
/// assert_eq!(point["schema"], "point/2");
/// assert!(POINT.parse::<serde_json::Value>(r#"{"schema": "point/3"}"#).is_err());
/// # Ok::<(), regatta_scenario::document::format::FormatError>(())
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Format {
    schema: &'static str,
}

/// Why a text is not a document of a [`Format`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FormatError {
    /// A later release wrote it.
    #[error("it is a `{found}`, and this program reads up to `{known}`; use a later release")]
    Later {
        /// Its schema.
        found: String,
        /// The latest one that this program knows.
        known: &'static str,
    },
    /// It is a document of another format.
    #[error("it is a `{found}`, and not a `{known}`")]
    Other {
        /// Its schema.
        found: String,
        /// The expected one.
        known: &'static str,
    },
    /// It is not JSON, or a field is missing or wrong.
    #[error("it is not a valid `{known}` or an earlier version of that: {source}")]
    Damaged {
        /// The expected schema.
        known: &'static str,
        /// What is wrong.
        source: serde_json::Error,
    },
}

impl Format {
    /// The format whose current version is `schema`, as `regatta.run/2`.
    #[must_use]
    pub const fn new(schema: &'static str) -> Self {
        Self { schema }
    }

    /// Reads a document of this version or an earlier one.
    ///
    /// # Errors
    /// [`FormatError`]
    pub fn parse<T: DeserializeOwned>(&self, text: &str) -> Result<T, FormatError> {
        self.parse_from(text, None)
    }

    /// Reads a file of this version or an earlier one; `None` if there is no such file.
    ///
    /// # Errors
    /// The file cannot be read, or there is a [`FormatError`], of the kind `InvalidData`. The message names the file.
    pub fn read<T: DeserializeOwned>(&self, file: &Path) -> io::Result<Option<T>> {
        let Some(text) = text_of(file)? else { return Ok(None) };
        let document = self.parse_from(&text, Some(file));
        document.map(Some).map_err(|error| named(file, io::ErrorKind::InvalidData, error))
    }

    /// Checks that a document of this format may take the place of `file`. A damaged file may be replaced.
    ///
    /// # Errors
    /// The file cannot be read, or is of a later version or another format. The message names the file.
    pub fn check_replaceable(&self, file: &Path) -> io::Result<()> {
        let Some(document) = text_of(file)?.and_then(|text| serde_json::from_str(&text).ok()) else {
            return Ok(());
        };
        let refused = |error| named(file, io::ErrorKind::InvalidData, format_args!("not replaced: {error}"));
        self.earlier_version(&document).map(drop).map_err(refused)
    }

    /// Checks that a file that the user has named for output is no document of a later version. Anything else may be replaced.
    ///
    /// # Errors
    /// It is one. The message names the file.
    pub fn check_not_later(&self, file: &Path) -> io::Result<()> {
        // Reading a pipe or a terminal would wait.
        let text = file.is_file().then(|| read_text(file).ok()).flatten();
        let Some(document) = text.and_then(|text| serde_json::from_str(&text).ok()) else { return Ok(()) };

        match self.earlier_version(&document) {
            Err(error @ FormatError::Later { .. }) => {
                Err(named(file, io::ErrorKind::InvalidData, format_args!("not replaced: {error}")))
            }
            _ => Ok(()),
        }
    }

    /// Gives a document of an earlier version today's shape, as one within another document. `file` is where it is stored.
    ///
    /// # Errors
    /// It is of a later version, or of another format.
    pub(super) fn upgrade(&self, document: &mut Value, file: Option<&Path>) -> Result<(), FormatError> {
        let Some(version) = self.earlier_version(document)? else { return Ok(()) };
        let name = name_and_version(self.schema).map_or(self.schema, |(name, _)| name);

        migration::migrate(name, version, document, file);
        if let Some(fields) = document.as_object_mut() {
            fields.insert("schema".to_owned(), self.schema.into());
        }
        Ok(())
    }

    fn parse_from<T: DeserializeOwned>(&self, text: &str, file: Option<&Path>) -> Result<T, FormatError> {
        let damaged = |source| FormatError::Damaged { known: self.schema, source };
        let mut document = serde_json::from_str(text).map_err(damaged)?;
        self.upgrade(&mut document, file)?;
        serde_json::from_value(document).map_err(damaged)
    }

    /// The version of a document; `None` if it is the current one.
    fn earlier_version(&self, document: &Value) -> Result<Option<u64>, FormatError> {
        let known = self.schema;
        let found = match &document["schema"] {
            Value::Null => return Ok(Some(1)),
            Value::String(found) if found == known => return Ok(None),
            Value::String(found) => name_text(found),
            other => other.to_string(),
        };

        match (name_and_version(&found), name_and_version(known)) {
            (Some((name, version)), Some((own, current))) if name == own && version > 0 => {
                if version > current { Err(FormatError::Later { found, known }) } else { Ok(Some(version)) }
            }
            _ => Err(FormatError::Other { found, known }),
        }
    }
}

fn name_and_version(schema: &str) -> Option<(&str, u64)> {
    let (name, version) = schema.rsplit_once('/')?;
    Some((name, version.parse().ok()?))
}

fn text_of(file: &Path) -> io::Result<Option<String>> {
    match read_text(file) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(named(file, error.kind(), error)),
    }
}

fn named(file: &Path, kind: io::ErrorKind, why: impl std::fmt::Display) -> io::Error {
    io::Error::new(kind, format!("{}: {why}", name_text(file)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;
    use crate::document::{FORMAT, SCHEMA};

    const LINE: Format = Format::new("line/3");

    fn parse(document: &Value) -> Result<Value, FormatError> {
        LINE.parse(&document.to_string())
    }

    #[test]
    fn every_earlier_version_gets_todays_shape_and_one_without_a_number_is_the_first() {
        let runs = |figures: Value| json!([{ "figures": { "l": figures } }]);
        let today = json!({ "schema": SCHEMA, "scenarios": runs(json!({ "steps": [] })) });
        for document in [
            json!({ "scenarios": runs(json!({ "ladder": [] })) }),
            json!({ "schema": "regatta.run/1", "scenarios": runs(json!({ "ladder": [] })) }),
            json!({ "schema": "regatta.run/2", "scenarios": today["scenarios"] }),
            today.clone(),
        ] {
            assert_eq!(
                FORMAT.parse::<Value>(&document.to_string()).expect("it is read"),
                today,
                "{document}"
            );
        }
    }

    #[test]
    fn a_later_version_and_another_format_are_refused_by_name() {
        let refusal = |schema: Value| parse(&json!({ "schema": schema })).expect_err("refused").to_string();
        let later = "it is a `line/10`, and this program reads up to `line/3`; use a later release";
        assert_eq!(refusal("line/10".into()), later);
        assert_eq!(refusal("area/1".into()), "it is a `area/1`, and not a `line/3`");
        for wrong in [json!("line/0"), json!("line/x"), json!("line"), json!(2)] {
            assert!(refusal(wrong).contains("and not a `line/3`"));
        }
    }

    #[test]
    fn values_of_the_wrong_type_pass_through_an_upgrade_unchanged() {
        let parse = |document: &Value| FORMAT.parse::<Value>(&document.to_string());
        for document in [json!(7), json!([1]), json!(null)] {
            assert_eq!(parse(&document).expect("any JSON is a value"), document);
        }
        let runs = json!([7, null, { "figures": 1 }, { "figures": { "l": [] } }]);
        assert_eq!(parse(&json!({ "scenarios": runs })).expect("a value")["scenarios"], runs);
    }

    #[test]
    fn only_a_file_of_a_known_version_or_a_damaged_one_may_be_replaced() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("line.json");
        LINE.check_replaceable(&file).expect("there is none");
        for (text, is_replaceable) in [
            (r#"{"schema":"line/1"}"#, true),
            (r#"{"schema":"line/3"}"#, true),
            ("<<<<<<< HEAD", true),
            (r#"{"schema":"line/4"}"#, false),
            ("\u{feff}{\"schema\":\"line/4\"}\r\n", false),
            (r#"{"schema":"area/1"}"#, false),
        ] {
            fs::write(&file, text).expect("written");
            assert_eq!(LINE.check_replaceable(&file).is_ok(), is_replaceable, "{text}");
        }
    }
}
