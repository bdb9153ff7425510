//! The frame of a stack trace that tells one exception from another.
//!
//! Unrelated bugs end in the same function of a library, such as a JSON parser. So the service's own innermost frame counts.

use std::ops::Range;

/// What stands for lines that an excerpt leaves out.
pub(super) const LEFT_OUT: &str = "…";
/// How Python begins a frame.
const PYTHON_FRAME: &str = "  File \"";
/// How Node.js and the JVM begin a frame, after its indentation.
const FRAME_BELOW: &str = "at ";
/// What marks a frame of a language's library or of an installed package: in Python, in Node.js, and in the JVM.
const LIBRARIES: [&str; 10] = [
    "/lib/python",
    "/site-packages/",
    "<frozen ",
    "node:",
    "/node_modules/",
    "(<anonymous>)",
    "at java.",
    "at javax.",
    "at jdk.",
    "at sun.",
];

/// The lines of the innermost frame outside of libraries, or else of the innermost frame. `error` is the line of the message.
pub(super) fn own_frame(lines: &[&str], error: usize) -> Option<Range<usize>> {
    let in_trace = |index: &usize| lines[*index].starts_with([' ', '\t']) || lines[*index] == LEFT_OUT;
    let choose = |frames: Vec<usize>| {
        let is_own = |index: &&usize| !LIBRARIES.iter().any(|mark| lines[**index].contains(mark));
        frames.iter().find(is_own).or(frames.first()).copied()
    };

    // Node.js and the JVM print the innermost frame first, below the error.
    let below = (error + 1..lines.len()).take_while(in_trace);
    if let Some(frame) =
        choose(below.filter(|index| lines[*index].trim_start().starts_with(FRAME_BELOW)).collect())
    {
        return Some(frame..frame + 1);
    }

    // Python prints it last, above the error, followed by its code if the source is in a file.
    let above = (0..error).rev().take_while(in_trace);
    let frame = choose(above.filter(|index| lines[*index].starts_with(PYTHON_FRAME)).collect())?;
    let has_code = lines[frame + 1].starts_with("    ");
    Some(frame..if has_code { frame + 2 } else { frame + 1 })
}
