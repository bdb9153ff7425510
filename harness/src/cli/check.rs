//! `regatta check`: reads scenario files and reports the mistakes in them, without running them.

use std::path::PathBuf;

use clap::Args;
use regatta_scenario::{MISTAKES_MAX, exit, name_text};

use super::orphans;
use super::terminal::{Failure, Terminal, plural};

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
        let mut has_more = false;
        for file in &files {
            match regatta_scenario::check(file, &vocabulary) {
                Ok(loaded) => {
                    cells += loaded.cells.len();
                    warnings += loaded.warnings.len().min(MISTAKES_MAX);
                    let count = plural(loaded.cells.len(), "cell");
                    writeln!(terminal.out, "ok   {}  ({count})", name_text(file));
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
        if bad == 0 {
            writeln!(terminal.out, "{all} with {}: no mistake{warned}", plural(cells, "cell"));
            return Ok(exit::PASS);
        }
        let more = if has_more { "more than " } else { "" };
        writeln!(terminal.out, "{more}{} in {bad} of {all}{warned}", plural(mistakes, "mistake"));
        Ok(exit::BAD_FILE)
    }
}
