//! The functions at each address of a program. The optimiser inlines most handlers into a library, so a symbol alone would miss them.
//!
//! `addr2line` reads that from the debug information. It is part of binutils, as the linker is, and so adds nothing to a build.

use std::collections::{BTreeSet, HashMap};
use std::io::{Seek, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use super::callgrind::CallGraph;
use crate::error::Error;

/// A function on a call path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) name: String,
    /// Its file, as `src/cart.rs`, if it is a function of the project.
    pub(super) own_file: Option<String>,
}

/// The frames at each address, the outermost first.
#[derive(Debug, Default)]
pub(super) struct Symbols(pub(super) HashMap<u64, Vec<Frame>>);

impl Symbols {
    pub(super) fn read(
        program: &Path,
        workspace: Option<&Path>,
        graphs: &[CallGraph],
    ) -> Result<Self, Error> {
        let mut addresses = BTreeSet::new();
        for context in graphs.iter().flat_map(|graph| &graph.contexts).filter(|it| it.is_in_program) {
            addresses.extend(context.costs.iter().map(|(address, _)| *address));
            addresses.extend(context.calls.iter().map(|call| call.address));
        }
        let lines: Vec<String> = addresses.iter().map(|address| format!("{address:#x}\n")).collect();
        let mut input = tempfile::tempfile()?;
        input.write_all(lines.concat().as_bytes())?;
        input.rewind()?;

        let mut tool = Command::new("addr2line");
        tool.args(["--addresses", "--inlines", "--functions", "--demangle", "--exe"]).arg(program);
        let output = tool.stdin(input).stderr(Stdio::null()).output().ok().filter(|it| it.status.success());
        let output = output.ok_or("`addr2line` cannot read the program; install binutils".to_owned())?;
        Ok(Self::parse(&String::from_utf8_lossy(&output.stdout), workspace))
    }

    /// Each address has a line, and then two for each function from the innermost on: its name, and its file and line.
    pub(super) fn parse(text: &str, workspace: Option<&Path>) -> Self {
        let mut symbols = HashMap::<u64, Vec<Frame>>::new();
        let mut address = 0;
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if let Some(next) =
                line.strip_prefix("0x").and_then(|digits| u64::from_str_radix(digits, 16).ok())
            {
                address = next;
                continue;
            }
            let name = plain_name(line);
            let own_file = lines.next().zip(workspace).and_then(|(place, folder)| own_file(place, folder));
            let own_file = own_file.filter(|_| !is_on_every_path(&name));
            symbols.entry(address).or_default().insert(0, Frame { name, own_file });
        }
        Self(symbols)
    }
}

/// Without what differs between two builds of one function. An `async fn` is a closure to the compiler, and a function to its author.
fn plain_name(name: &str) -> String {
    let name = name.split(".llvm.").next().unwrap_or(name);
    crate::tiers::counters::without_hash(name).replace("::{{closure}}", "")
}

fn own_file(place: &str, workspace: &Path) -> Option<String> {
    let (file, _line) = place.rsplit_once(':')?;
    let within = Path::new(file).strip_prefix(workspace).ok()?.to_str()?;
    // Cargo may keep its downloads within the workspace.
    let is_download = ["/registry/src/", "/git/checkouts/"].iter().any(|folder| within.contains(folder));
    (!is_download).then(|| within.to_owned())
}

/// A project has these functions, and they would get the blame for all that a library does.
fn is_on_every_path(name: &str) -> bool {
    name == "main" || name.ends_with("::main") || name.contains("__rust_")
}
