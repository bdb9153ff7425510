//! `regatta check`: reads scenario files and reports every mistake in them, without running them.

use std::path::PathBuf;

use clap::Args;
use regatta_scenario::{exit, name_text};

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
            writeln!(terminal.out, "{:#}", regatta_scenario::schema());
            return Ok(exit::PASS);
        }
        let files = regatta_scenario::discover(&self.paths).map_err(Failure::usage)?;
        let vocabulary = terminal.behaviours.vocabulary();
        let (mut cells, mut mistakes, mut bad) = (0, 0, 0);
        for file in &files {
            match regatta_scenario::load(file, &vocabulary) {
                Ok(scenarios) => {
                    cells += scenarios.len();
                    let count = plural(scenarios.len(), "cell");
                    writeln!(terminal.out, "ok   {}  ({count})", name_text(file));
                }
                Err(diagnostics) => {
                    bad += 1;
                    mistakes += diagnostics.len();
                    writeln!(terminal.out, "bad  {}", name_text(file));
                    terminal.mistakes(&diagnostics);
                }
            }
        }
        let all = plural(files.len(), "file");
        if bad == 0 {
            writeln!(terminal.out, "{all} with {}: no mistake", plural(cells, "cell"));
            return Ok(exit::PASS);
        }
        writeln!(terminal.out, "{} in {bad} of {all}", plural(mistakes, "mistake"));
        Ok(exit::BAD_FILE)
    }
}
