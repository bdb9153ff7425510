//! One HTTP request, and the lists of requests in `login` and `sequence`.
//!
//! Requests are read in the order in which they are sent, so a value that no earlier request keeps is a mistake in the file.

use std::cell::RefCell;
use std::collections::BTreeSet;

use regatta_types::Words;
use serde_json::json;

use super::fields::{Fields, Given};
use super::limits::{SEQUENCE_REQUESTS_MAX, WEIGHT_MAX};
use super::request_text::{Written, begins_with_link, pieces};
use super::schema;
use crate::condition::{Condition, Wanted};
use crate::diagnostic::{Problem, suggestion};
use crate::model::{HttpRequest, Sequence, ValueSource};

/// What the next request can use.
#[derive(Clone, Default)]
pub(super) struct Available<'a> {
    /// What stands before each path.
    pub(super) base_path: &'a str,
    /// The headers of all requests.
    pub(super) headers: &'a [(String, String)],
    pub(super) has_row: bool,
    /// Without a file, users have only a number.
    pub(super) has_file_of_users: bool,
    pub(super) kept: RefCell<BTreeSet<String>>,
}

impl Available<'_> {
    /// Reads a table of `sequence`. What it keeps ends with it.
    pub(super) fn sequence(&self, f: &Fields<'_>) -> Sequence {
        let own = self.clone();
        let weight = f
            .integer("weight", 1..=WEIGHT_MAX)
            .about("How often the sequence is drawn, relative to the others.")
            .or(1);
        let requests = f
            .each("request", EXAMPLE, |f| own.named_request(f))
            .about(format_args!(
                "The requests, which are sent one after the other. The limit is {SEQUENCE_REQUESTS_MAX}."
            ))
            .not_empty()
            .required();
        if requests.len() > SEQUENCE_REQUESTS_MAX {
            f.report("request", format!("a sequence has at most {SEQUENCE_REQUESTS_MAX} requests"), None);
        }
        Sequence { weight, requests }
    }

    /// Reads a request of a login or a sequence.
    pub(super) fn named_request(&self, f: &Fields<'_>) -> HttpRequest {
        f.text("name", "cart").required();
        f.text("path", "/carts/{{key}}").required();
        let request = self.request(f, &Written::read(f));

        let keep = self.keep(f);
        self.kept.borrow_mut().extend(keep.iter().map(|(name, _)| name.clone()));
        HttpRequest { keep, ..request }
    }

    /// Reads the keys that every request has, beside those that are `written`.
    pub(super) fn request(&self, f: &Fields<'_>, written: &Written) -> HttpRequest {
        for (key, text) in written.texts() {
            self.check_text(f, key, text);
        }
        let name = f.value("name", "cart", &schema::text, |given| checked_name(given, &given.text()?.text));
        let check = f.value("check", "body.total >= 0", &schema::text, |given| {
            self.expression(given, Wanted::Condition)
        });

        let next = f.value("next", "body.next", &schema::text, |given| self.expression(given, Wanted::Value));
        let base_path = if begins_with_link(&written.path) { "" } else { self.base_path };

        // So the header with the token is left out of the login that fetches the token.
        let shared = self.headers.iter().filter(|(name, value)| {
            self.lacks_in(value).is_none()
                && !written.headers.iter().any(|(own, _)| own.eq_ignore_ascii_case(name))
        });
        HttpRequest {
            name: name
                .about("The name of its figures, which several requests may share.")
                .optional()
                .map(Into::into),
            method: written.method.clone(),
            path: pieces(&format!("{base_path}{}", written.path)),
            headers: shared
                .chain(&written.headers)
                .map(|(name, value)| (name.clone(), pieces(value)))
                .collect(),
            body: pieces(&written.body),
            statuses: written.statuses.clone(),
            check: check
                .about("A condition that each response with an accepted status must meet.")
                .optional(),
            keep: Vec::new(),
            next: next
                .about("An expression that gives the link to the next page, if there is one.")
                .optional(),
        }
    }

    /// Reports a placeholder that would have no value.
    pub(super) fn check_text(&self, f: &Fields<'_>, key: &str, text: &str) {
        if let Some((message, help)) = self.lacks_in(text) {
            f.report(key, message, &*help);
        }
    }

    fn keep(&self, f: &Fields<'_>) -> Vec<(String, Condition)> {
        let schema = &|| json!({ "type": "object", "additionalProperties": { "type": "string" } });
        let keep = f.value("keep", "{ token = \"body.token\" }", schema, |given| {
            let table = given.node.as_table().or_else(|| given.wrong_type("a table of expressions"))?;
            let values = table.entries.iter().filter_map(|entry| {
                let given = Given { node: &entry.node, ..given };
                Some((checked_name(given, &entry.key)?, self.expression(given, Wanted::Value)?))
            });
            Some(values.collect())
        });
        keep.about("Expressions over the response, whose values later requests use as `{{kept.NAME}}`.")
            .or_default()
    }

    fn expression(&self, given: Given<'_>, wanted: Wanted) -> Option<Condition> {
        let text = given.text()?;
        let report =
            |it: Problem| given.context.problems.report(Problem { span: text.place(it.span.clone()), ..it });
        let expression = Condition::of_response(&text.text, wanted, self.has_row)
            .map_err(|all| all.into_iter().for_each(report))
            .ok()?;

        for chain in expression.reads() {
            let [variable, name, ..] = &chain[..] else { continue };
            if variable == "kept"
                && !name.is_empty()
                && let Some((message, help)) = self.lacks(ValueSource::Kept, name)
            {
                given.report(message, &*help);
            } else if variable == "headers" && name.contains(char::is_uppercase) {
                let help = format!("write `headers['{}']`", name.to_lowercase());
                given.report("the names in `headers` are in lower case", &*help);
            }
        }
        Some(expression)
    }

    fn lacks_in(&self, text: &str) -> Option<(String, String)> {
        pieces(text)
            .iter()
            .find_map(|piece| ValueSource::ALL.iter().find_map(|it| self.lacks(*it, piece.name_in(*it)?)))
    }

    /// The message and the help for a value that the next request cannot have.
    fn lacks(&self, source: ValueSource, name: &str) -> Option<(String, String)> {
        let kept = self.kept.borrow();
        match source {
            ValueSource::Row if !self.has_row => Some((
                format!("this request has no row for `row.{name}`"),
                "name a file in `data`; a login has only the values of `users`".to_owned(),
            )),
            ValueSource::User if !self.has_file_of_users && name != "number" => Some((
                format!("the users have no `{name}`"),
                "name a file in `users`, or use `{{user.number}}`".to_owned(),
            )),
            ValueSource::Kept if !kept.contains(name) => {
                let help = if kept.is_empty() {
                    format!("give a request of the login or of this sequence `keep.{name} = \"body.{name}\"`")
                } else {
                    suggestion(name, kept.iter().map(String::as_str), "kept values")
                };
                Some((format!("no earlier request keeps `{name}`"), help))
            }
            _ => None,
        }
    }
}

/// A name becomes a part of placeholders and of the names of figures.
fn checked_name(given: Given<'_>, name: &str) -> Option<String> {
    let is_word = !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
    if !is_word {
        given.report(format!("{name:?} cannot be a name"), "use letters, digits, `_` and `-`");
    }
    is_word.then(|| name.to_owned())
}

pub(super) const EXAMPLE: &str = "[{ name = \"cart\", path = \"/cart\" }]";
