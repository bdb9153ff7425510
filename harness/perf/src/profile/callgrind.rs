//! Runs callgrind, and reads its file as the valgrind manual describes it ("Callgrind Format Specification").

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::Command;

use regatta_scenario::World;
use regatta_suite::Program;

use crate::error::Error;
use crate::tiers::counters::run_under;

/// More callers than a stack of an optimised build has, so that a context is a whole stack.
const CALLERS: u32 = 100;

/// The functions of one run, each once for every stack on which it was called.
#[derive(Debug, Default)]
pub(super) struct CallGraph {
    pub(super) contexts: Vec<Context>,
}

/// A function with its callers.
#[derive(Debug, Default)]
pub(super) struct Context {
    /// The symbol of the function, mangled.
    pub(super) symbol: String,
    /// Whether it is in the program itself, and not in a shared library.
    pub(super) is_in_program: bool,
    /// Addresses, each with the instructions that were executed there.
    pub(super) costs: Vec<(u64, u64)>,
    pub(super) calls: Vec<Call>,
    /// The instructions of all calls to it.
    pub(super) called_for: u64,
}

/// The calls from one address to one context.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) address: u64,
    /// The index of the context.
    pub(super) callee: usize,
    pub(super) count: u64,
    /// Those of the callee and of all that it calls.
    pub(super) instructions: u64,
}

impl CallGraph {
    pub(super) fn count(program: &Program, scenario: &Path) -> Result<Self, Error> {
        let file = tempfile::NamedTempFile::new()?;
        let mut tool = Command::new("valgrind");
        tool.args(["--tool=callgrind", "-q", "--demangle=no", "--dump-instr=yes", "--dump-line=no"]);
        tool.args(["--compress-pos=no", &format!("--separate-callers={CALLERS}")]);
        tool.arg(format!("--callgrind-out-file={}", file.path().display()));
        run_under(tool, program, scenario, World::Sim)?;

        let name = program.path.file_name().unwrap_or_default().to_string_lossy();
        Ok(Self::read(BufReader::new(File::open(file.path())?), &name)?)
    }

    /// `program` is the name of the program's file.
    pub(super) fn read(mut text: impl BufRead, program: &str) -> io::Result<Self> {
        let mut reader = Reader { program, ..Reader::default() };
        let mut line = String::new();
        while text.read_line(&mut line)? > 0 {
            reader.take(line.trim_end());
            line.clear();
        }
        Ok(reader.graph)
    }
}

/// The state between two lines. A name is written once, as `(7) name`, and later as `(7)`.
#[derive(Default)]
struct Reader<'a> {
    program: &'a str,
    graph: CallGraph,
    /// The index of each context, by its number in the file.
    indices: HashMap<String, usize>,
    /// The numbers of the objects that are the program.
    program_objects: Vec<String>,
    is_in_program: bool,
    current: usize,
    callee: usize,
    /// The count from a line `calls=`, which makes the next line the cost of those calls.
    calls: Option<u64>,
}

impl Reader<'_> {
    fn take(&mut self, line: &str) -> Option<()> {
        if let Some(cost) = line.strip_prefix("0x") {
            let (address, instructions) = cost.split_once(' ')?;
            self.take_cost(u64::from_str_radix(address, 16).ok()?, instructions.parse().ok()?);
            return None;
        }

        let (key, value) = line.split_once('=')?;
        let (number, name) = value.split_once(' ').unwrap_or((value, ""));
        match key {
            "ob" | "cob" => {
                if name.rsplit('/').next() == Some(self.program) {
                    self.program_objects.push(number.to_owned());
                }
                if key == "ob" {
                    self.is_in_program = self.program_objects.iter().any(|object| object == number);
                }
            }
            "fn" => {
                self.current = self.context(number, name);
                self.graph.contexts[self.current].is_in_program = self.is_in_program;
            }
            "cfn" => self.callee = self.context(number, name),
            "calls" => self.calls = number.parse().ok(),
            _ => {}
        }
        None
    }

    fn take_cost(&mut self, address: u64, instructions: u64) {
        let Some(context) = self.graph.contexts.get_mut(self.current) else { return };
        let Some(count) = self.calls.take() else { return context.costs.push((address, instructions)) };

        // A function that calls itself stays in its context, which has those costs already.
        if self.callee != self.current {
            context.calls.push(Call { address, callee: self.callee, count, instructions });
            self.graph.contexts[self.callee].called_for += instructions;
        }
    }

    /// A name is the function and its callers, with a `'` before each of those.
    fn context(&mut self, number: &str, name: &str) -> usize {
        let contexts = &mut self.graph.contexts;
        *self.indices.entry(number.to_owned()).or_insert_with(|| {
            let symbol = name.split('\'').next().unwrap_or_default().to_owned();
            contexts.push(Context { symbol, ..Context::default() });
            contexts.len() - 1
        })
    }
}
