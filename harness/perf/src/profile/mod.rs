//! Where the instructions and the allocations of two builds go, by call path.
//!
//! Callgrind counts each build in two lengths, with the callers of every function. The four results are added up in one tree,
//! the short runs with a negative sign. So each node has what a message costs there, in the base and in the head.

// | File | Job |
// |---|---|
// | `callgrind` | runs the tool, and reads its file |
// | `symbols` | the functions at an address, the inlined ones too |
// | `tree` | the costs of both builds by call path |
// | `paths` | the paths that have grown most, each from a function of the project on |

mod callgrind;
mod paths;
mod symbols;
mod tree;

use std::path::Path;

use callgrind::CallGraph;
pub(crate) use paths::CallPath;
use regatta_suite::Program;
use symbols::Symbols;
pub use tree::Profile;
pub(crate) use tree::{Build, NodeId, Quantity};

use crate::error::Error;
use crate::tiers::counters::TwoLengths;

impl Profile {
    /// Counts one build, and adds its costs. The functions in files below `workspace` are the project's own.
    pub(crate) fn count(
        &mut self,
        build: Build,
        program: &Program,
        workspace: Option<&Path>,
        scenario: &TwoLengths,
    ) -> Result<(), Error> {
        let (short, long) = scenario.run_both(|file| CallGraph::count(program, file));
        let graphs = [short?, long?];
        let symbols = Symbols::read(&program.path, workspace, &graphs)?;

        let [short, long] = &graphs;
        self.add(build, long, &symbols, 1.0 / scenario.messages);
        self.add(build, short, &symbols, -1.0 / scenario.messages);
        Ok(())
    }
}
