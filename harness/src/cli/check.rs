//! `regatta check`: reads scenario files and reports the mistakes in them, without running them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use regatta_scenario::{MISTAKES_MAX, Scenario, exit, name_text};

use super::orphans;
use super::terminal::{Failure, Terminal, plural};
use crate::behaviour::Behaviours;
use crate::world::{self, Reach};

/// Check scenario files without running them.
#[derive(Debug, Args)]
pub struct Check {
    /// Scenario files, and folders to search for *.toml.
    #[arg(value_name = "PATH", default_value = "scenarios")]
    paths: Vec<PathBuf>,
    /// Print the JSON Schema of scenario files instead, for editors.
    #[arg(long, conflicts_with = "paths")]
    schema: bool,
}

impl Check {
    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
        if self.schema {
            terminal.out.write_lines(&format!("{:#}", regatta_scenario::schema()));
            return Ok(exit::PASS);
        }
        let files = regatta_scenario::discover(&self.paths).map_err(Failure::usage)?;
        let vocabulary = terminal.behaviours.vocabulary();
        let (mut cells, mut mistakes, mut bad) = (0, 0, 0);
        let mut warnings = 0;
        let mut unsupported = 0;
        let mut has_more = false;
        for file in &files {
            match regatta_scenario::check(file, &vocabulary) {
                Ok(loaded) => {
                    cells += loaded.cells.len();
                    warnings += loaded.warnings.len().min(MISTAKES_MAX);
                    let count = plural(loaded.cells.len(), "cell");
                    let (reasons, can_run) = support(&loaded.cells, terminal.behaviours);
                    let word = if can_run { "ok " } else { "bad" };
                    writeln!(terminal.out, "{word}  {}  ({count})", name_text(file));
                    for reason in &reasons {
                        writeln!(terminal.out, "     {reason}");
                    }
                    if can_run {
                        warnings += reasons.len();
                    } else {
                        unsupported += 1;
                    }
                    for warning in &loaded.warnings {
                        let text = warning.render_warning(terminal.err.colour);
                        terminal.err.write_raw(&format!("{text}\n\n"));
                    }
                }
                Err(diagnostics) => {
                    bad += 1;
                    mistakes += diagnostics.len().min(MISTAKES_MAX);
                    has_more |= diagnostics.len() > MISTAKES_MAX;
                    writeln!(terminal.out, "bad  {}", name_text(file));
                    terminal.mistakes(&diagnostics);
                }
            }
        }
        warnings += orphans::warn_of_snapshots(&self.paths, terminal);
        let all = plural(files.len(), "file");
        let warned = if warnings == 0 { String::new() } else { format!(", {}", plural(warnings, "warning")) };
        if bad == 0 && unsupported > 0 {
            writeln!(terminal.out, "{unsupported} of {all} cannot run in any listed world{warned}");
            return Ok(exit::UNSUPPORTED);
        }
        if bad == 0 {
            writeln!(terminal.out, "{all} with {}: no mistake{warned}", plural(cells, "cell"));
            return Ok(exit::PASS);
        }
        let more = if has_more { "more than " } else { "" };
        writeln!(terminal.out, "{more}{} in {bad} of {all}{warned}", plural(mistakes, "mistake"));
        Ok(exit::BAD_FILE)
    }
}

/// Why the cells of a file are unsupported in worlds that they list, and whether each cell has a world left.
fn support(cells: &[Scenario], behaviours: &Behaviours) -> (BTreeSet<String>, bool) {
    let mut reasons = BTreeSet::new();
    let mut can_run = true;
    for scenario in cells {
        let mut has_world = false;
        for &world in &scenario.worlds {
            // Only what holds on every operating system counts here.
            let mut refusals = Reach { scenario, world, behaviours }.refusals();
            refusals.extend(world::lacking_faults(scenario, world));
            has_world |= refusals.is_empty();
            reasons.extend(refusals.iter().map(|why| format!("unsupported in `{world}`: {why}")));
        }
        can_run &= has_world;
    }
    (reasons, can_run)
}
