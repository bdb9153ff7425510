//! Runs that take turns: several builds on one machine, of which one at a time measures.
//!
//! The speed of a shared machine varies from second to second. Builds that take turns of some milliseconds
//! measure on the same machine; builds that run one after the other do not.
//!
//! A run asks for a turn before each slice of a load, and once more after the last slice, for the time up to
//! its next load or its end. Asking for a turn ends the previous one.

use std::io::{BufRead, Write};

use regatta_scenario::document::{GO, READY};

/// Ends the turn, and waits for the next one: asks on `output`, and waits on `input`. Returns `false` if there
/// are no more.
pub(super) fn take_turn(input: &mut impl BufRead, output: &mut impl Write) -> bool {
    let mut line = String::new();
    let asked = output.write_all(format!("{READY}\n").as_bytes());
    asked.is_ok() && input.read_line(&mut line).is_ok() && line.trim() == GO
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_turn_is_asked_for_and_an_input_that_ends_gives_no_more() {
        let (mut input, mut output) = (&b"go\ngo\n"[..], Vec::new());
        assert_eq!([0; 3].map(|_| take_turn(&mut input, &mut output)), [true, true, false]);
        assert_eq!(output, b"ready\nready\nready\n");
    }
}
