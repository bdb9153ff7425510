//! Reading one table of a file.
//!
//! A reader asks for the keys of its table, and says what each value must be. The rest follows from its questions: a key
//! that it did not ask for is unknown, and the JSON schema lists what it asks an empty table for.
//!
//! A wrong value is reported at once and replaced by a placeholder, so that a reader asks all of its questions whatever
//! the file says. A file with a mistake gives no scenario, so no placeholder is ever run.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Display;

use serde_json::{Map, Value as Json, json};

use super::declared::Names;
use super::schema;
use crate::diagnostic::{Lines, Problem, nearest, suggestion};
use crate::model::{Capability, CommandFault};
use crate::tree::{Entry, Node, Problems, Span, Table, Text, Value};
use crate::vocabulary::Vocabulary;

/// What the readers find in one file.
#[derive(Default)]
pub(super) struct Findings {
    /// With these, the file gives no scenario.
    pub(super) mistakes: Problems,
    /// With these it gives one that cannot fail, cannot pass, or is above a limit. They are mistakes too, unless the text
    /// comes from a stored run.
    pub(super) flaws: Problems,
    /// Parts that have no effect, or hardly the intended one. They do not keep it from running.
    pub(super) warnings: Problems,
}

/// What all readers of one cell share.
pub(super) struct Context<'a> {
    /// The lines of the file.
    lines: &'a Lines<'a>,
    pub(super) vocabulary: &'a Vocabulary,
    pub(super) problems: &'a Problems,
    pub(super) flaws: &'a Problems,
    pub(super) warnings: &'a Problems,
    /// Whether the file has other cells, which may declare other names.
    pub(super) has_matrix: bool,
    /// What the file declares.
    pub(super) names: Names,
    /// Its `[command_faults]`, once they have been read.
    pub(super) command_faults: OnceCell<Vec<CommandFault>>,
    /// What a world must be able to do, as far as the file has been read.
    pub(super) needs: RefCell<BTreeSet<Capability>>,
}

/// A table that is being read.
pub(super) struct Fields<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) table: &'a Table,
    span: Span,
    /// The table in messages: `` `spawn` `` or `[[step]]`.
    pub(super) what: &'a str,
    /// How many mistakes the file had before this table.
    mistakes_before: usize,
    /// Whether only the description is wanted: the table is empty then.
    pub(super) describing: bool,
    pub(super) description: RefCell<Description>,
    /// Choices of which the table has none.
    pub(super) missing_choices: RefCell<Vec<Problem>>,
    /// For keys that belong to an alternative that was not chosen.
    pub(super) misplaced: RefCell<Vec<Misplaced>>,
}

/// Gives the JSON schema of a value. It is called only for a table that is described, as it takes long.
pub(super) type Schema<'s> = &'s dyn Fn() -> Json;

/// Gives the message for a misplaced key.
type Misplaced = Box<dyn Fn(&str) -> Option<String>>;

/// What readers ask a table for, and what its schema consists of.
#[derive(Default)]
pub(super) struct Description {
    pub(super) keys: Vec<Key>,
    /// Conditions on the keys present.
    pub(super) rules: Vec<Json>,
    /// Schemas that others refer to, by name.
    pub(super) definitions: Map<String, Json>,
}

/// A key that a reader asked for.
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) example: &'static str,
    pub(super) required: bool,
    /// What its value may be.
    pub(super) schema: Json,
}

/// A value of the file, and the key under which it stands.
#[derive(Clone, Copy)]
pub(super) struct Given<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) key: &'a str,
    /// What the value could be, for messages.
    pub(super) example: &'a str,
    pub(super) node: &'a Node,
}

/// What a table has under a key.
#[must_use = "a key is read for its value"]
pub(super) struct Found<'f, T> {
    fields: &'f Fields<'f>,
    pub(super) key: &'static str,
    /// Nothing if the key is absent or its value is wrong.
    pub(super) value: Option<T>,
    /// Writes a value as a file does, if it is a plain one. With this, the schema states the default.
    write: Option<fn(&T) -> Json>,
}

/// What stands for a wrong value.
pub(super) trait Placeholder {
    fn placeholder() -> Self;
}

impl<T: Default> Placeholder for T {
    fn placeholder() -> Self {
        Self::default()
    }
}

impl<'f, T> Found<'f, T> {
    /// The value, if the table has one.
    pub(super) fn optional(self) -> Option<T> {
        self.value
    }

    /// The value, or `default` where the table has none.
    pub(super) fn or(self, default: T) -> T {
        if let Some(write) = self.write.filter(|_| self.fields.describing) {
            let default = write(&default);
            self.fields.change_key(self.key, |key| {
                let about = key.schema["description"].as_str().unwrap_or_default();
                key.schema["description"] = format!("{about} The default is `{default}`.").into();
                key.schema["default"] = default;
            });
        }
        self.value.unwrap_or(default)
    }

    /// The value, or the default of its type.
    pub(super) fn or_default(self) -> T
    where
        T: Default,
    {
        self.or(T::default())
    }

    /// The value of a key that the table must have.
    pub(super) fn required(self) -> T
    where
        T: Placeholder,
    {
        self.fields.change_key(self.key, |key| key.required = true);
        self.value.unwrap_or_else(T::placeholder)
    }

    /// What the key means, for editors and for the manual. [`or`](Self::or) adds the default of a plain value.
    pub(super) fn about(self, about: impl Display) -> Self {
        self.fields.describe_key(self.key, about);
        self
    }

    /// Says how a file writes such a value.
    pub(super) fn written(self, write: fn(&T) -> Json) -> Self {
        Self { write: Some(write), ..self }
    }

    /// Refuses an empty text or list.
    pub(super) fn not_empty<U>(self) -> Self
    where
        T: AsRef<[U]>,
    {
        if self.value.as_ref().is_some_and(|value| value.as_ref().is_empty()) && self.fields.is_right() {
            self.fields.report(self.key, format!("`{}` is empty", self.key), None);
        }
        self.fields.change_key(self.key, |key| schema::not_empty(&mut key.schema));
        self
    }

    /// Warns of an empty list, with which the table does nothing.
    pub(super) fn warn_if_empty(self) -> Self {
        if self.fields.table.get(self.key).is_some_and(|entry| entry.node.value == Value::Array(Vec::new())) {
            let message = format!("`{}` is an empty list, so this does nothing", self.key);
            self.fields.warn(self.key, message, "list at least one, or remove the table");
        }
        self
    }

    pub(super) fn map<U>(self, change: impl FnOnce(T) -> U) -> Found<'f, U> {
        Found { fields: self.fields, key: self.key, value: self.value.map(change), write: None }
    }
}

impl<'a> Fields<'a> {
    pub(super) fn new(context: &'a Context<'a>, table: &'a Table, span: Span, what: &'a str) -> Self {
        Self {
            context,
            table,
            span,
            what,
            mistakes_before: context.problems.count(),
            describing: false,
            description: RefCell::default(),
            missing_choices: RefCell::default(),
            misplaced: RefCell::default(),
        }
    }

    /// The table's line in the file, from 1.
    pub(super) fn line(&self) -> usize {
        self.context.lines.line(self.span.start)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.table.get(key).is_some()
    }

    /// Whether no mistake was found in this table so far: values can be compared with each other then.
    pub(super) fn is_right(&self) -> bool {
        self.missing().is_empty()
            && self.missing_choices.borrow().is_empty()
            && self.context.problems.count() == self.mistakes_before
            && !self.context.problems.is_full()
            // Such a value, like an unknown `${name}`, was reported before this table was read.
            && !self.table.entries.iter().any(|entry| matches!(entry.node.value, Value::Bad))
    }

    /// The keys that the table must have and has not, each with an example of its value.
    fn missing(&self) -> Vec<(&'static str, &'static str)> {
        let description = self.description.borrow();
        let missing = description.keys.iter().filter(|key| key.required && !self.has(key.name));
        missing.map(|key| (key.name, key.example)).collect()
    }

    /// Reports a mistake in the value of `key`, or in the table if it has no such key.
    pub(super) fn report<'h>(&self, key: &str, message: impl Into<String>, help: impl Into<Option<&'h str>>) {
        self.context.report(self.place(key), message, help);
    }

    /// Reports a [flaw](Findings::flaws), placed as by [`report`](Self::report).
    pub(super) fn flaw(&self, key: &str, message: impl Into<String>, help: &str) {
        self.context.flaws.report(Problem::new(self.place(key).clone(), message).help(help));
    }

    /// Reports a [warning](Findings::warnings), placed as by [`report`](Self::report).
    pub(super) fn warn(&self, key: &str, message: impl Into<String>, help: &str) {
        self.context.warnings.report(Problem::new(self.place(key).clone(), message).help(help));
    }

    /// Warns, if the table has this key, that it has no effect, and why.
    pub(super) fn ignores(&self, key: &str, why: &str) {
        if self.has(key) {
            self.warn(key, format!("`{key}` has no effect: {why}"), "remove it");
        }
    }

    fn place(&self, key: &str) -> &Span {
        self.table.get(key).map_or(&self.span, |entry| &entry.node.span)
    }

    /// The table `[[key]]` with this index, to report what is found after it has been read.
    pub(super) fn nth(&self, key: &str, index: usize) -> Self {
        let node = self.table.list(key).get(index);
        let table = node.and_then(Node::as_table).unwrap_or(self.table);
        Self::new(self.context, table, node.map_or(0..0, |node| node.span.clone()), self.what)
    }

    /// Notes what a world must be able to do.
    pub(super) fn needs(&self, what: &'static str, name: &'static str) {
        self.context.needs.borrow_mut().insert(Capability(what, name));
    }

    /// Asks for a key. `schema` says what its value may be.
    pub(super) fn ask(
        &self,
        name: &'static str,
        example: &'static str,
        schema: Schema<'_>,
    ) -> Option<&'a Entry> {
        let keys = &mut self.description.borrow_mut().keys;
        if keys.iter().all(|key| key.name != name) {
            let schema = if self.describing { schema() } else { Json::Null };
            keys.push(Key { name, example, required: false, schema });
        }
        self.table.get(name)
    }

    /// Makes keys known that differ from each other, without reading them.
    pub(super) fn allow(&self, names: impl IntoIterator<Item = &'static str>) {
        let keys = &mut self.description.borrow_mut().keys;
        let asked = keys.len();
        for name in names {
            if keys[..asked].iter().all(|key| key.name != name) {
                keys.push(Key { name, example: "", required: false, schema: Json::Null });
            }
        }
    }

    fn change_key(&self, name: &str, change: impl FnOnce(&mut Key)) {
        let keys = &mut self.description.borrow_mut().keys;
        if let Some(key) = keys.iter_mut().find(|key| key.name == name) {
            change(key);
        }
    }

    /// Sets the text that editors show for a key.
    pub(super) fn describe_key(&self, name: &str, about: impl Display) {
        if self.describing {
            self.change_key(name, |key| key.schema["description"] = about.to_string().into());
        }
    }

    /// The schema of the tables that `read` reads; null unless this table is only described, as it takes long.
    fn schema_of<T>(&self, read: impl Fn(&Fields<'_>) -> T) -> Json {
        if !self.describing {
            return Json::Null;
        }
        let mut description = describe(read).1;
        self.description.borrow_mut().definitions.append(&mut description.definitions);
        description.schema()
    }

    /// Asks for a key whose value `read` understands; it reports what it does not.
    pub(super) fn value<T>(
        &self,
        key: &'static str,
        example: &'static str,
        schema: Schema<'_>,
        read: impl FnOnce(Given<'a>) -> Option<T>,
    ) -> Found<'_, T> {
        let entry = self.ask(key, example, schema);
        let given = |entry: &'a Entry| Given { context: self.context, key, example, node: &entry.node };
        Found { fields: self, key, value: entry.and_then(|entry| read(given(entry))), write: None }
    }

    /// Asks for a list; a value that is no list counts as a list of one.
    pub(super) fn list<T>(
        &self,
        key: &'static str,
        example: &'static str,
        schema: Schema<'_>,
        read: impl Fn(Given<'a>) -> Option<T>,
    ) -> Found<'_, Vec<T>> {
        self.value(key, example, &|| schema::one_or_many(schema()), |given| match &given.node.value {
            Value::Array(_) => Some(given.elements("a list")?.filter_map(read).collect()),
            Value::Bad => None,
            _ => Some(read(given).into_iter().collect()),
        })
    }

    /// Asks for a table, which `read` reads.
    pub(super) fn table<T>(&self, key: &'static str, read: impl Fn(&Fields<'_>) -> T) -> Found<'_, T> {
        let schema = self.schema_of(&read);
        self.value(key, "", &|| schema.clone(), |given| given.table(&read))
    }

    /// Asks for a table or a list of tables, each of which `read` reads.
    pub(super) fn each<T>(
        &self,
        key: &'static str,
        example: &'static str,
        read: impl Fn(&Fields<'_>) -> T,
    ) -> Found<'_, Vec<T>> {
        let schema = self.schema_of(&read);
        self.description.borrow_mut().definitions.insert(key.to_owned(), schema);
        self.list(key, example, &|| schema::reference(key), |given| given.table(&read))
    }

    /// Asks for the tables `[[key]]`, each of which `read` reads.
    pub(super) fn tables<T>(
        &self,
        key: &'static str,
        about: &str,
        read: impl Fn(&Fields<'_>) -> T,
    ) -> Found<'_, Vec<T>> {
        let schema = json!({ "type": "array", "items": self.schema_of(&read) });
        let tables = self.value(key, "", &|| schema.clone(), |given| {
            let what = format!("[[{key}]]");
            let tables = given.elements("a list of tables")?;
            Some(tables.filter_map(|table| table.table_called(&what, &read)).collect())
        });
        tables.about(about)
    }

    /// Asks for a table with any keys, each of which has a table that `read` reads.
    pub(super) fn entries<T>(
        &self,
        key: &'static str,
        about: &str,
        read: impl Fn(&Fields<'_>) -> T,
    ) -> Vec<(String, T)> {
        let schema = json!({ "type": "object", "additionalProperties": self.schema_of(&read) });
        let entries = self.value(key, "", &|| schema.clone(), |given| {
            let Some(table) = given.node.as_table() else { return given.wrong_type("a table") };
            let entry = |Entry { key, node, .. }: &Entry| {
                Some((key.clone(), Given { key, node, ..given }.table(&read)?))
            };
            Some(table.entries.iter().take_while(|_| self.context.goes_on()).filter_map(entry).collect())
        });
        entries.about(about).or_default()
    }

    /// Reports the keys that no reader asked for, and those that are missing.
    pub(super) fn finish(&self) {
        let (mut missing, mut missing_choices) = (self.missing(), self.missing_choices.take());
        let description = self.description.borrow();
        let known = || description.keys.iter().map(|key| key.name);
        for Entry { key, key_span, .. } in self.table.entries.iter().take_while(|_| self.context.goes_on()) {
            if known().any(|name| name == key) {
                continue;
            }
            if let Some(message) = self.misplaced.borrow().iter().find_map(|message| message(key)) {
                self.context.report(key_span, message, None);
                continue;
            }
            // An unknown key may be a misspelling of a missing one. Then only the unknown key is reported.
            let meant = nearest(key, known());
            missing.retain(|(name, _)| Some(*name) != meant);
            missing_choices.clear();
            let message = format!("unknown key `{key}` in {}", self.what);
            self.context.report(key_span, message, &*suggestion(key, known(), "keys"));
        }
        for (name, example) in missing {
            self.report("", format!("{} needs `{name}`", self.what), &*for_example(name, example));
        }
        missing_choices.into_iter().for_each(|problem| self.context.problems.report(problem));
    }

    /// Notes that the table has none of the keys `names`, of which it needs one; `noun` is what they are called.
    pub(super) fn miss(&self, noun: &str, names: &[&str]) {
        let problem = Problem::new(self.span.clone(), format!("{} has no {noun}", self.what));
        self.missing_choices.borrow_mut().push(problem.help(format!("give it one of: {}", names.join(", "))));
    }
}

impl<'a> Context<'a> {
    pub(super) fn new(
        lines: &'a Lines<'a>,
        vocabulary: &'a Vocabulary,
        findings: &'a Findings,
        names: Names,
    ) -> Self {
        let Findings { mistakes: problems, flaws, warnings } = findings;
        Self {
            lines,
            vocabulary,
            problems,
            flaws,
            warnings,
            has_matrix: false,
            names,
            command_faults: OnceCell::new(),
            needs: RefCell::default(),
        }
    }

    /// The same for one of several cells.
    pub(super) fn in_matrix(self, has_matrix: bool) -> Self {
        Self { has_matrix, ..self }
    }

    /// Whether another mistake would still be shown.
    const fn goes_on(&self) -> bool {
        !self.problems.is_full()
    }

    fn report<'h>(&self, span: &Span, message: impl Into<String>, help: impl Into<Option<&'h str>>) {
        let problem = Problem::new(span.clone(), message);
        self.problems.report(Problem { help: help.into().map(str::to_owned), ..problem });
    }
}

impl<'a> Given<'a> {
    /// Reports a mistake in the value.
    pub(super) fn report<'h>(self, message: impl Into<String>, help: impl Into<Option<&'h str>>) {
        self.context.report(&self.node.span, message, help);
    }

    /// Reports a value of the wrong type, unless it has been reported before.
    pub(super) fn wrong_type<T>(self, expected: &str) -> Option<T> {
        if !matches!(self.node.value, Value::Bad) {
            let message = format!("`{}` must be {expected}, not {}", self.key, self.node.value.kind());
            let problem = Problem::new(self.node.span.clone(), message).label(format!("expected {expected}"));
            self.context.problems.report(problem.help(for_example(self.key, self.example)));
        }
        None
    }

    pub(super) fn text(self) -> Option<&'a Text> {
        if let Value::String(text) = &self.node.value { Some(text) } else { self.wrong_type("a string") }
    }

    /// The elements of a list, which messages call `expected`.
    pub(super) fn elements(self, expected: &str) -> Option<impl Iterator<Item = Self>> {
        let Value::Array(nodes) = &self.node.value else { return self.wrong_type(expected) };
        Some(nodes.iter().take_while(move |_| self.context.goes_on()).map(move |node| Self { node, ..self }))
    }

    /// Reads the value as a table.
    pub(super) fn table<T>(self, read: impl Fn(&Fields<'_>) -> T) -> Option<T> {
        self.table_called(&format!("`{}`", self.key), read)
    }

    /// As [`table`](Self::table); messages call the table `what`.
    pub(super) fn table_called<T>(self, what: &str, read: impl Fn(&Fields<'_>) -> T) -> Option<T> {
        let Some(table) = self.node.as_table() else {
            let example = describe(read).1.example();
            return Given { example: &example, ..self }.wrong_type("a table");
        };
        let fields = Fields::new(self.context, table, self.node.span.clone(), what);
        let value = read(&fields);
        fields.finish();
        Some(value)
    }
}

/// What `read` asks an empty table for, and what it makes of it: a placeholder.
pub(super) fn describe<T>(read: impl FnOnce(&Fields<'_>) -> T) -> (T, Description) {
    let table = Table::default();
    let lines = Lines::new("");
    let vocabulary = Vocabulary::default();
    let findings = Findings::default();
    let context = Context::new(&lines, &vocabulary, &findings, Names::default());

    let fields = Fields { describing: true, ..Fields::new(&context, &table, 0..0, "") };
    (read(&fields), fields.description.take())
}

impl Description {
    /// The JSON schema of such a table: these keys and no others.
    pub(super) fn schema(self) -> Json {
        let required: Vec<_> = self.keys.iter().filter(|key| key.required).map(|key| key.name).collect();
        let mut schema = json!({ "type": "object", "required": required, "additionalProperties": false });
        let properties = self.keys.into_iter().map(|key| (key.name.to_owned(), key.schema));
        schema["properties"] = properties.collect::<Map<_, _>>().into();
        if !self.rules.is_empty() {
            schema["allOf"] = self.rules.into();
        }
        schema
    }

    /// The smallest table of this kind: its required keys, or else its first one.
    pub(super) fn example(&self) -> String {
        let required = self.keys.iter().filter(|key| key.required);
        let first = if self.keys.iter().any(|key| key.required) { None } else { self.keys.first() };
        let keys: Vec<_> =
            required.chain(first).map(|key| format!("{} = {}", key.name, literal(key.example))).collect();
        format!("{{ {} }}", keys.join(", "))
    }
}

/// An example of a key; without a value, of tables that are called so.
fn for_example(key: &str, example: &str) -> String {
    if example.is_empty() {
        format!("write `[[{key}]]`")
    } else {
        format!("for example `{key} = {}`", literal(example))
    }
}

/// An example as TOML: in quotes, unless it has quotes or is a number, a boolean, a list or a table.
fn literal(example: &str) -> String {
    let bare = example.starts_with(['[', '{', '\'']) || example == "true" || example.parse::<f64>().is_ok();
    if bare { example.to_owned() } else { format!("\"{example}\"") }
}
