//! Summarises the notes of many runs, so that a note of every run does not hide a rare one.

use std::collections::BTreeMap;

use regatta_text::plural;

/// More kinds of notes would push the verdicts off the screen.
const KINDS_SHOWN_MAX: usize = 20;

/// Notes that differ only in their numbers.
struct Kind<'a> {
    first: &'a str,
    seed: u64,
    count: usize,
}

/// One line for each kind of note. Each note comes with the seed of its run.
pub(super) fn summarise<'a>(notes: impl Iterator<Item = (u64, &'a str)>) -> Vec<String> {
    let mut kinds = BTreeMap::new();
    for (seed, note) in notes {
        let words = note.replace(|letter: char| letter.is_ascii_digit(), "");
        kinds.entry(words).or_insert(Kind { first: note, seed, count: 0 }).count += 1;
    }

    let line = |Kind { first, seed, count }: &Kind<'_>| match count {
        1 => format!("{first} (seed {seed})"),
        _ => format!("{first} (seed {seed}, the first of {count} such notes)"),
    };
    let mut lines: Vec<String> = kinds.values().take(KINDS_SHOWN_MAX).map(line).collect();
    if kinds.len() > KINDS_SHOWN_MAX {
        lines.push(format!(
            "and {}; run fewer seeds to see all",
            plural(kinds.len() - KINDS_SHOWN_MAX, "other note")
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_note_is_shown_beside_one_that_every_run_has() {
        let notes = [(1, "9 were lost"), (2, "12 were lost"), (2, "a thread"), (3, "7 were lost")];
        assert_eq!(
            summarise(notes.into_iter()),
            ["9 were lost (seed 1, the first of 3 such notes)", "a thread (seed 2)"]
        );
    }
}
