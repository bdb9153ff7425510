//! Edits of a JSON document by the places of its values.

use std::path::Path;

use serde_json::Value;

/// A document of an earlier version, or a part of one, while it gets today's shape.
///
/// Places are JSON pointers, as `/origin/revision`. An edit of a place that does not exist does nothing, so that a damaged
/// document is refused by its reader, which names the missing field.
#[derive(Debug)]
pub(super) struct Earlier<'a> {
    document: &'a mut Value,
    version: u64,
    file: Option<&'a Path>,
}

impl<'a> Earlier<'a> {
    pub(super) const fn new(document: &'a mut Value, version: u64, file: Option<&'a Path>) -> Self {
        Self { document, version, file }
    }

    /// The version that it was written in.
    pub(super) const fn version(&self) -> u64 {
        self.version
    }

    /// Its file, if it was read from one.
    pub(super) const fn file(&self) -> Option<&'a Path> {
        self.file
    }

    /// The value at a place; `null` if there is none.
    pub(super) fn get(&self, place: &str) -> &Value {
        self.document.pointer(place).unwrap_or(&Value::Null)
    }

    /// The number at a place; 0 if there is none.
    pub(super) fn number(&self, place: &str) -> f64 {
        self.get(place).as_f64().unwrap_or(0.0)
    }

    /// Removes the field at a place, and returns its value.
    pub(super) fn take(&mut self, place: &str) -> Option<Value> {
        let (parent, name) = place.rsplit_once('/')?;
        self.document.pointer_mut(parent)?.as_object_mut()?.remove(name)
    }

    /// Sets the field at a place, and creates the objects above it.
    pub(super) fn set(&mut self, place: &str, value: impl Into<Value>) {
        let mut at = &mut *self.document;
        for name in place.split('/').skip(1) {
            let Some(fields) = at.as_object_mut() else { return };
            at = fields.entry(name).or_insert_with(|| serde_json::Map::new().into());
        }
        *at = value.into();
    }

    /// Moves a field to another place.
    pub(super) fn rename(&mut self, from: &str, to: &str) {
        if let Some(value) = self.take(from) {
            self.set(to, value);
        }
    }

    /// Edits each element of the list, or each field of the object, at a place.
    pub(super) fn each(&mut self, place: &str, mut edit: impl FnMut(&mut Earlier<'_>)) {
        let mut visit = |document| edit(&mut Earlier { document, version: self.version, file: self.file });
        match self.document.pointer_mut(place) {
            Some(Value::Array(elements)) => elements.iter_mut().for_each(&mut visit),
            Some(Value::Object(fields)) => fields.values_mut().for_each(&mut visit),
            _ => {}
        }
    }
}
