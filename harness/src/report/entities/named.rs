//! Finds the entities that the findings of a run name. A check is a function of the user that returns a text, so this
//! looks for keys in that text.

use regatta_node::history::EntityHistory;
use regatta_scenario::document::Finding;

/// The entities whose handlers have violated an `always!`, and then the others in the order in which they are named.
pub(in crate::report) fn named<'a>(history: &'a EntityHistory, findings: &[Finding]) -> Vec<&'a str> {
    let texts = findings.iter().flat_map(|finding| [&finding.message].into_iter().chain(&finding.values));
    let mut text = texts.map(String::as_str).collect::<Vec<_>>().join("\n");
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));

    let places = history.entities.keys().filter_map(|name| Some((place(&text, name)?, name.as_str())));
    let mut places: Vec<_> = places.collect();
    places.sort_unstable();

    let violators = history.events.values().filter(|event| event.violated.is_some());
    let mut names = Vec::new();
    for name in violators.map(|event| event.entity.as_str()).chain(places.into_iter().map(|(_, name)| name)) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Where the text first has the key of `kind/key` as a whole word.
fn place(text: &str, name: &str) -> Option<usize> {
    let (kind, key) = name.split_once('/')?;
    let is_in_word = |char: char| char.is_alphanumeric() || char == '-' || char == '_';
    // Texts are full of numbers and of words such as "a", so these keys count only in quotes or after their kind.
    let is_common = key.chars().count() == 1 || !key.contains(char::is_alphabetic);

    text.match_indices(key).map(|(at, _)| at).find(|at| {
        let (before, after) = (&text[..*at], &text[at + key.len()..]);
        let is_marked = || {
            before.ends_with(['`', '"', '\'']) && after.starts_with(['`', '"', '\''])
                || before.strip_suffix([' ', '/']).is_some_and(|before| before.ends_with(kind))
        };
        !before.ends_with(is_in_word) && !after.starts_with(is_in_word) && (!is_common || is_marked())
    })
}

/// Each key is searched in the text, and a run can have thousands.
const TEXT_BYTES_MAX: usize = 16 << 10;
