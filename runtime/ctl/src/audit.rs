//! `regatta acl verify`: checks each file of an audit log, and that no file is missing between them.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use clap::Args;
use regatta::cluster::{AuditError, AuditLog, AuditSummary};
use regatta_console::output::Output;
use regatta_text::{exit, name_text, plural};

use crate::acl::Answer;

/// Verify the hash chain of an audit log.
#[derive(Debug, Args)]
pub(super) struct Verify {
    /// The files of one audit log, in any order.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Require this hash, which an earlier call has printed: a `base` shows that the start is there, a `head` the end.
    #[arg(long, value_name = "HASH", value_parser = hash)]
    contains: Vec<String>,
}

/// A file of the log that is intact by itself.
struct Part<'a> {
    file: &'a Path,
    log: AuditSummary,
}

impl Verify {
    pub(super) fn run(&self, out: &mut Output<'_>) -> Answer {
        let mut parts = Vec::new();
        for (index, file) in self.files.iter().enumerate() {
            // Two patterns of a shell may match the same file.
            if self.files[..index].contains(file) {
                continue;
            }
            match AuditLog::verify(file) {
                // The newest file is empty after a rotation. A file that was emptied leaves a gap.
                Ok(log) if log.lines == 0 => {
                    writeln!(out, "empty: {} has no line to verify", name_text(file));
                }
                Ok(log) => parts.push(Part { file, log }),
                Err(error @ AuditError::Broken { .. }) => {
                    writeln!(out, "broken: {error}");
                    return Ok(exit::EXPECTATION_FAILED);
                }
                Err(error) => return Err(error.into()),
            }
        }

        let chain = match in_order(parts) {
            Ok(chain) => chain,
            Err([one, other]) => {
                let [one, other] = [one, other].map(name_text);
                writeln!(out, "broken: {one} and {other} are not in one chain");
                writeln!(
                    out,
                    "Lines or a file between them are missing, or a node has started with an empty file."
                );
                return Ok(exit::EXPECTATION_FAILED);
            }
        };
        for hash in &self.contains {
            if !contains(&chain, hash)? {
                writeln!(out, "broken: the log does not contain {hash}");
                writeln!(out, "Its start or its end is missing, or it was rewritten.");
                return Ok(exit::EXPECTATION_FAILED);
            }
        }

        let Some(first) = chain.first() else { return Ok(exit::INVALID) };
        chain.iter().for_each(|part| part.show(out));
        if first.log.base.bytes().any(|digit| digit != b'0') {
            writeln!(
                out,
                "The log has earlier lines, which are in none of these files and were not verified."
            );
        }
        Ok(exit::PASS)
    }
}

impl Part<'_> {
    fn show(&self, out: &mut Output<'_>) {
        let Self { file, log } = self;
        writeln!(out, "intact: {}", name_text(file));
        out.write_lines(&format!("  lines  {}\n  base   {}\n  head   {}", log.lines, log.base, log.head));
        if log.left_out > 0 {
            writeln!(
                out,
                "A rate limit or a write error has kept {} out of it.",
                plural(log.left_out, "line")
            );
        }
        if log.is_unfinished {
            writeln!(out, "It ends with part of a line, which does not count. A node removes that part.");
        }
    }
}

/// The parts from the oldest to the newest, or two files that no chain joins.
fn in_order(mut parts: Vec<Part<'_>>) -> Result<Vec<Part<'_>>, [&Path; 2]> {
    let continues_another = |part: &Part<'_>| parts.iter().any(|earlier| earlier.log.head == part.log.base);
    let mut next = parts.iter().position(|part| !continues_another(part));

    let mut chain = Vec::new();
    while let Some(index) = next {
        let part = parts.remove(index);
        next = parts.iter().position(|later| later.log.base == part.log.head);
        chain.push(part);
    }
    match (chain.last(), parts.first()) {
        (Some(last), Some(apart)) => Err([last.file, apart.file]),
        _ => Ok(chain),
    }
}

/// Whether the chain ends with this hash, or has a line that continues from it.
fn contains(chain: &[Part<'_>], hash: &str) -> io::Result<bool> {
    // Within a field, the quotes would be escaped.
    let start = format!(r#"{{"prev":"{hash}""#);
    for Part { file, log } in chain {
        if log.head == hash {
            return Ok(true);
        }
        // What follows these lines is unfinished, or was written since they were verified.
        for line in BufReader::new(File::open(file)?).split(b'\n').take(log.lines as usize) {
            if regatta_text::Source::decode(&line?).text().starts_with(&start) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn hash(text: &str) -> Result<String, String> {
    if text.len() == HASH_DIGITS && text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        Ok(text.to_ascii_lowercase())
    } else {
        Err(format!("a hash has {HASH_DIGITS} hexadecimal digits"))
    }
}

/// Those of SHA-256.
const HASH_DIGITS: usize = 64;
