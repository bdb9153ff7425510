//! Which entries of the variables `steps` and `faults` a condition can read.
//!
//! The cluster is observed after each step. If each observation held all steps, a run would take quadratic time.

/// The keys that `source` reads of `variable`, as in `steps.up` or `steps['is-up']`. `None` if it may read any.
pub(super) fn keys<'a>(source: &'a str, variable: &str) -> Option<Vec<&'a str>> {
    let is_word = |char: char| char.is_alphanumeric() || char == '_';
    let mut keys = Vec::new();
    for (at, _) in source.match_indices(variable) {
        let rest = &source[at + variable.len()..];
        if source[..at].ends_with(is_word) || rest.starts_with(is_word) {
            continue;
        }

        if let Some(field) = rest.strip_prefix('.') {
            let (key, after) = field.split_at(field.find(|char| !is_word(char)).unwrap_or(field.len()));
            // A function such as `size()` reads all, and a comment may stand before its parenthesis.
            if key.is_empty() || after.trim_start().starts_with(['(', '/']) {
                return None;
            }
            keys.push(key);
        } else {
            let (key, _) = rest
                .strip_prefix("['")
                .and_then(|rest| rest.split_once("']"))
                .or_else(|| rest.strip_prefix("[\"")?.split_once("\"]"))?;
            if key.contains(['\\', '\'', '"']) {
                return None;
            }
            keys.push(key);
        }
    }
    Some(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_keys_narrow_a_variable() {
        let read = |source| keys(source, "steps");
        assert_eq!(
            read("steps.a.reply > 1 && steps['b-c'].error == steps[\"d\"].error"),
            Some(vec!["a", "b-c", "d"])
        );
        assert_eq!(read("footsteps + steps_taken > 0"), Some(vec![]));
        for all in
            ["steps.size() > 1", "steps.all (s, true)", "'a' in steps", "steps[n.name].reply", "steps . a"]
        {
            assert_eq!(read(all), None, "{all}");
        }
        assert_eq!(read("steps['a' + 'b'].reply"), None);
        assert_eq!(read(r"steps['\u00e9'].reply"), None);
    }
}
