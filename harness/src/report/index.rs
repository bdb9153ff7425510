//! The file that says what the other files of a run's folder hold. A folder is often read without the manual.

use std::fs;
use std::io;
use std::path::Path;

use regatta_text::name_text;

use super::entities::{BY_KEY, BY_TIME};
use super::folder::{MANIFEST, REPORT, SCENARIO};
use crate::run::programs::{CALLS, OTHER_CALLS};

/// Lists the files that the folder has, in the order in which to read them.
///
/// # Errors
/// The folder cannot be read or written.
pub(super) fn write(folder: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = name_text(entry?.file_name().to_string_lossy().into_owned());
        files
            .push((FILES.iter().position(|(start, _)| name.starts_with(start)).unwrap_or(FILES.len()), name));
    }
    files.sort_unstable();

    let width = files.iter().map(|(_, name)| name.chars().count()).max().unwrap_or(0);
    let lines = files.iter().map(|(place, name)| {
        let about = FILES.get(*place).map_or("what a checker has written", |(_, about)| about);
        format!("{name:<width$}  {about}\n")
    });
    fs::write(folder.join("index.txt"), format!("{HEADING}\n\n{}", lines.collect::<String>()))
}

const HEADING: &str = "The files of one run, the most useful first. `regatta replay FOLDER` repeats the run.";
/// How the name of each file begins, and what it holds.
const FILES: [(&str, &str); 19] = [
    (REPORT, "what went wrong, and the faults, events and lines of the log that lead up to it"),
    (BY_KEY, "each entity with its last state, and all that it handled"),
    (BY_TIME, "what all entities did, in the order of time, among the steps and faults"),
    ("log.txt", "the logs of all nodes in the order of time, with each fault point that fired"),
    ("output-", "all that the command of a step or an expectation has printed, by its number and its node"),
    (SCENARIO, "the scenario as it was run"),
    ("disks", "the real files that crashes have left, by node and time"),
    (CALLS, "the last system calls of the programs; `regatta replay --report FOLDER` writes all"),
    (OTHER_CALLS, "those of the second run, which has differed"),
    ("views.txt", "the global names on which nodes disagree"),
    ("timeline-", "a violation in the clients' operations, as a picture"),
    ("violation-", "the cases of a violation that the report leaves out"),
    ("history-", "the operations that a check of linearizability saw, in Jepsen's format"),
    ("sequence.svg", "the end of the run as a sequence diagram, with the faults as bands"),
    ("trace.json", "steps, faults and messages, for https://ui.perfetto.dev"),
    ("events.jsonl", "the last events, one a line, with times in nanoseconds"),
    ("packets.pcapng", "the last packets, for Wireshark"),
    ("keys.log", "the keys that decrypt those packets"),
    (MANIFEST, "the result as JSON, and what `regatta replay` needs"),
];
