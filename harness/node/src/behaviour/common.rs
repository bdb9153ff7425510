//! Values that all processes of a run have in common, one of each type.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Default)]
pub(crate) struct CommonValues(Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl CommonValues {
    /// The value of this type, which starts as its default.
    pub(crate) fn of<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let value = self.0.lock().entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(T::default())).clone();
        value.downcast().expect("a value is stored under its own type")
    }
}
