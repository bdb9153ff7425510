//! Texts by key.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::shortcut::{Shortcut, Timed, check_last_writes};
use super::{Reply, fits, unanswered};
use crate::model::{Model, Observed};

/// A text for each key, empty at first, that can be read, replaced and extended. Each key is checked by itself.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyValue;

/// An operation on a [`KeyValue`] store.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyValueInput {
    /// Answered by [`Reply::Value`]; an empty text also by [`Reply::Empty`].
    Get {
        /// The key.
        key: String,
    },
    /// Answered by [`Reply::Done`].
    Put {
        /// The key.
        key: String,
        /// Its new text.
        value: String,
    },
    /// Answered by [`Reply::Done`].
    Append {
        /// The key.
        key: String,
        /// What is added at the end of its text.
        value: String,
    },
}

impl Model for KeyValue {
    type State = String;
    type Input = KeyValueInput;
    type Output = Reply<String>;

    fn initial(&self) -> String {
        String::new()
    }

    fn step(
        &self,
        state: &String,
        input: &KeyValueInput,
        output: Option<&Reply<String>>,
    ) -> impl IntoIterator<Item = String> {
        match input {
            KeyValueInput::Get { .. } => {
                let is_absent = state.is_empty() && output == Some(&Reply::Empty);
                (is_absent || fits(output, &Reply::Value(state))).then(|| state.clone())
            }
            KeyValueInput::Put { value, .. } => fits(output, &Reply::Done).then(|| value.clone()),
            KeyValueInput::Append { value, .. } => {
                fits(output, &Reply::Done).then(|| [state.as_str(), value].concat())
            }
        }
    }

    fn key(&self, input: &KeyValueInput) -> Option<String> {
        let (KeyValueInput::Get { key } | KeyValueInput::Put { key, .. } | KeyValueInput::Append { key, .. }) =
            input;
        Some(key.clone())
    }

    fn is_read(&self, input: &KeyValueInput, _: Option<&Reply<String>>) -> bool {
        matches!(input, KeyValueInput::Get { .. })
    }

    /// The last write before a get has put its whole text, or appended an end of it.
    fn shortcut(&self, operations: &[Timed<'_, KeyValueInput, Reply<String>>]) -> Shortcut {
        #[derive(PartialEq, Eq, Hash)]
        enum Write<'a> {
            Whole(&'a str),
            End(&'a str),
        }

        let lengths = operations.iter().filter_map(|it| match it.input {
            KeyValueInput::Append { value, .. } => Some(value.len()),
            _ => None,
        });
        let lengths: BTreeSet<usize> = lengths.collect();

        check_last_writes(
            operations,
            Write::Whole(""),
            |it| match it.input {
                KeyValueInput::Get { .. } => None,
                KeyValueInput::Put { value, .. } => Some(Write::Whole(value)),
                KeyValueInput::Append { value, .. } => Some(Write::End(value)),
            },
            |it| {
                let text = match it.output {
                    Some(Reply::Value(text)) => text.as_str(),
                    Some(Reply::Empty) => "",
                    _ => return Vec::new(),
                };
                let ends = lengths.range(..=text.len()).filter_map(|length| text.get(text.len() - length..));
                ends.map(Write::End).chain([Write::Whole(text)]).collect()
            },
        )
    }

    /// Until the next put, every get contains what was written.
    fn unseen(&self, operations: &[Observed<'_, KeyValueInput, Reply<String>>]) -> Vec<usize> {
        let read = operations.iter().filter_map(|(_, output)| match output {
            Some(Reply::Value(text)) => Some(text.as_str()),
            Some(Reply::Empty) => Some(""),
            _ => None,
        });
        let read: Vec<&str> = read.collect();

        unanswered(operations, |input| match input {
            KeyValueInput::Get { .. } => true,
            KeyValueInput::Put { value, .. } => !read.iter().any(|text| text.starts_with(value)),
            KeyValueInput::Append { value, .. } => !read.iter().any(|text| text.contains(value)),
        })
    }
}
