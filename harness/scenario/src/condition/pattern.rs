//! The regular expressions of `matches` and `extract`, with a bound on their cost.

use std::sync::Arc;

use regex_lite::{Regex, RegexBuilder};

use super::budget::Budget;
use super::no_value::NoValue;

/// The longest pattern.
pub(super) const PATTERN_BYTES_MAX: usize = 1_000;

/// The most states of a compiled pattern, roughly: `a{500}` has 500.
const STATES_MAX: usize = 1_000;

/// The size of a state in `regex-lite`, whose limit is in bytes.
const STATE_BYTES: usize = 32;

/// How many compiled patterns an evaluation keeps.
const KEPT_MAX: usize = 8;

/// The patterns that an evaluation has compiled last.
#[derive(Debug, Default)]
pub(super) struct Patterns(Vec<Regex>);

impl Patterns {
    /// The compiled `pattern`, with one search of `text` paid for.
    pub(super) fn for_search(
        &mut self,
        text: &str,
        pattern: &Arc<str>,
        budget: &mut Budget,
    ) -> Result<&Regex, NoValue> {
        // A search visits each state at most once for each byte. Only a count makes more states than the pattern is long.
        let states = if pattern.contains('{') { STATES_MAX } else { 2 * pattern.len() + 4 };
        budget.spend(states.saturating_mul(text.len() + 1))?;
        if let Some(kept) = self.0.iter().position(|kept| kept.as_str() == &**pattern) {
            return Ok(&self.0[kept]);
        }

        budget.spend(states.saturating_mul(pattern.len()))?;
        let compiled = compile(pattern).map_err(NoValue::Unusable)?;
        self.0.truncate(KEPT_MAX - 1);
        self.0.insert(0, compiled);
        Ok(&self.0[0])
    }
}

/// Compiles a pattern.
///
/// # Errors
/// What is wrong with it.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("not a valid pattern: it has more than {PATTERN_BYTES_MAX} bytes"));
    }
    let compiled = RegexBuilder::new(pattern).size_limit(STATES_MAX * STATE_BYTES).build();
    compiled.map_err(|error| format!("not a valid pattern: {error}"))
}
