//! Reads the arguments of a process. A value that cannot be read is reported, because its default would test something else.

use regatta_os::allocation::uncounted;
use serde_json::Value;

use super::setup::Setup;
use crate::instrument::{Misread, Wanted};

impl Setup {
    /// An argument that is a whole number, or else `default`. `"500"` and `5e2` are read as 500, and `true` as 1.
    ///
    /// The report names an argument that has any other value. One like `-1`, `0.5` or `"500ms"` makes the run invalid.
    #[must_use]
    pub fn number(&self, key: &str, default: u64) -> u64 {
        self.argument(key, Wanted::Number, whole_number).unwrap_or(default)
    }

    /// An argument that is a text. The report names an argument that has any other value.
    #[must_use]
    pub fn text(&self, key: &str) -> Option<&str> {
        self.argument(key, Wanted::Text, Value::as_str)
    }

    fn argument<'a, T>(&'a self, key: &str, wanted: Wanted, read: fn(&'a Value) -> Option<T>) -> Option<T> {
        let given = self.args.as_object()?.get(key);
        uncounted(|| {
            let value = given.and_then(read);
            let arguments = &mut self.shared.instruments.observed.lock().arguments;
            arguments.note_asked(key);
            if let Some(given) = given.filter(|given| value.is_none() && !given.is_null()) {
                arguments.misread.insert(Misread { key: key.to_owned(), given: given.to_string(), wanted });
            }
            value
        })
    }
}

fn whole_number(value: &Value) -> Option<u64> {
    /// Above this, a float no longer has all the digits that were typed.
    const EXACT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

    match value {
        Value::Bool(flag) => Some(u64::from(*flag)),
        Value::String(text) => text.trim().parse().ok(),
        _ => value.as_u64().or_else(|| {
            let float = value.as_f64()?;
            (float.fract() == 0.0 && (0.0..=EXACT_MAX).contains(&float)).then_some(float as u64)
        }),
    }
}
