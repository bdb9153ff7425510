//! Which variables a condition can read, and which entries of `steps` and `faults`.
//!
//! The cluster is observed after each step. If each observation held all steps, a run would take quadratic time.

/// Whether `source` may read a variable. A field of the same name, as in `n.names`, does not count.
pub fn is_read(source: &str, variable: &str) -> bool {
    source.match_indices(variable).any(|(at, _)| {
        let follows = source[..at].ends_with(|char| char == '.' || is_word(char));
        !follows && !source[at + variable.len()..].starts_with(is_word)
    })
}

/// The keys that `source` reads of `variable`, as in `steps.up` or `steps['is-up']`. `None` if it may read any.
pub fn keys<'a>(source: &'a str, variable: &str) -> Option<Vec<&'a str>> {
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

fn is_word(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_or_a_part_of_a_word_is_not_the_variable() {
        assert!(!is_read("n.names == nodes[0].names && n.names_digest != surnames", "names"));
        assert!(is_read("n.names.size() == names.size()", "names") && is_read("names", "names"));
    }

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
