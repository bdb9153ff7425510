//! Tables that say one of several things: a step's verb, a fault's kind, a load's model.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};

use super::fields::{Fields, describe};
use super::schema;
use crate::tree::Entry;

/// One thing that a table can say. This is all that reading, checking, messages and the schema know of it.
pub(super) struct Choice<T> {
    /// The key, or the word, that chooses it.
    pub(super) name: &'static str,
    /// What editors show for it.
    about: &'static str,
    read: Read<T>,
}

enum Read<T> {
    /// Reads the table under the key.
    Table(fn(&Fields<'_>) -> T),
    /// Reads the key, and others beside it.
    Keys(fn(&Fields<'_>, &'static str) -> T),
}

impl<T: 'static> Choice<T> {
    /// A choice whose key has a table, which `read` reads.
    pub(super) const fn table(name: &'static str, about: &'static str, read: fn(&Fields<'_>) -> T) -> Self {
        Self { name, about, read: Read::Table(read) }
    }

    /// A choice with a plain value: `read` is given the table in which its key stands, and the key.
    pub(super) const fn keys(
        name: &'static str,
        about: &'static str,
        read: fn(&Fields<'_>, &'static str) -> T,
    ) -> Self {
        Self { name, about, read: Read::Keys(read) }
    }

    fn read(&self, fields: &Fields<'_>) -> T {
        match self.read {
            Read::Table(read) => fields.table(self.name, read).optional().unwrap_or_else(|| describe(read).0),
            Read::Keys(read) => read(fields, self.name),
        }
    }
}

impl Fields<'_> {
    /// The one of `choices` whose key the table has, with its name. `noun` is what they are called.
    pub(super) fn one_of<T: 'static>(
        &self,
        noun: &'static str,
        choices: &'static [Choice<T>],
    ) -> (&'static str, T) {
        let of_key = |entry: &Entry| choices.iter().find(|choice| choice.name == entry.key);
        let given: Vec<_> = self.table.entries.iter().filter_map(of_key).collect();
        if let [choice] = given[..] {
            self.allow(choices.iter().map(|choice| choice.name));
            return (choice.name, self.take(noun, choice, choices));
        }
        if let [first, second, ..] = given[..] {
            let message =
                format!("{} has more than one {noun}: `{}` and `{}`", self.what, first.name, second.name);
            self.report(second.name, message, None);
        } else {
            self.miss(noun, &choices.iter().map(|choice| choice.name).collect::<Vec<_>>());
        }
        let alternatives: Vec<_> = choices.iter().map(|choice| self.describe_choice(choice)).collect();
        self.description.borrow_mut().rules.push(json!({ "oneOf": alternatives }));
        (choices[0].name, describe(|fields| choices[0].read(fields)).0)
    }

    /// The one of `choices` that the word under `key` names.
    pub(super) fn by_word<T: 'static>(&self, key: &'static str, choices: &'static [Choice<T>]) -> T {
        let names = choices.iter().map(|choice| choice.name);
        let about = choices.iter().map(|choice| format!("`{}` {}", choice.name, choice.about));
        let word = self
            .value(key, choices[0].name, &|| schema::words(names.clone()), |given| given.pick(names.clone()))
            .about(about.collect::<Vec<_>>().join("\n"));
        let chosen = word.value;
        word.required();
        if let Some(index) = chosen {
            return self.take(key, &choices[index], choices);
        }
        for choice in choices {
            self.describe_choice(choice);
        }
        describe(|fields| choices[0].read(fields)).0
    }

    /// All of `choices` whose keys the table has, with their names.
    pub(super) fn any_of<T: 'static>(
        &self,
        choices: impl Iterator<Item = &'static Choice<T>>,
    ) -> Vec<(&'static str, T)> {
        let read = |choice: &'static Choice<T>| {
            if self.describing {
                self.describe_choice(choice);
            } else if !self.has(choice.name) {
                self.allow([choice.name]);
            }
            self.has(choice.name).then(|| (choice.name, choice.read(self)))
        };
        choices.filter_map(read).collect()
    }

    fn take<T: 'static>(&self, noun: &'static str, choice: &Choice<T>, choices: &'static [Choice<T>]) -> T {
        self.needs(noun, choice.name);
        let chosen = choice.name;
        self.misplaced.borrow_mut().push(Box::new(move |key| {
            let has = |choice: &&Choice<T>| {
                let (_, description) = describe(|fields| choice.read(fields));
                description.keys.iter().any(|known| known.name == key)
            };
            let owner = choices.iter().find(has)?.name;
            Some(format!("`{key}` goes with `{owner}`, not with `{chosen}`"))
        }));
        choice.read(self)
    }

    /// Takes over the keys of a choice; its rule for the schema.
    fn describe_choice<T: 'static>(&self, choice: &Choice<T>) -> Json {
        let (_, mut description) = describe(|fields| choice.read(fields));
        self.description.borrow_mut().definitions.append(&mut description.definitions);
        let required = description.keys.iter().filter(|key| key.required).map(|key| key.name);
        let required: BTreeSet<_> = required.chain([choice.name]).collect();
        let rule = json!({ "title": choice.name, "required": required });
        for key in description.keys {
            self.ask(key.name, key.example, &|| key.schema.clone());
        }
        self.describe_key(choice.name, choice.about);
        rule
    }
}
