//! Where `bench` and `gate` write: progress, reports and errors.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use regatta_console::output::Output;
use regatta_harness::internal::Terminal;
use regatta_perf::Error;
use regatta_perf::bench::Benchmark;
use regatta_perf::gate::GateResult;
use regatta_perf::profile::Profile;
use regatta_perf::report::bencher::{self, Measures};
use regatta_perf::report::{PAGE, Report};
use regatta_perf::results::{check_not_later, check_writable, write_text};
use regatta_perf::self_test::SelfTest;
use regatta_text::name_text;

/// Files that a report is written to.
#[derive(Debug, Args)]
#[command(next_help_heading = "Reports")]
pub(super) struct Outputs {
    /// Write the result as JSON; `-` is the standard output.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the report as Markdown, for a pull request.
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Write the report as one HTML page.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Write the results as JUnit tests.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write the figures for `bencher run --adapter json --file FILE`.
    #[arg(long, value_name = "FILE")]
    bencher: Option<PathBuf>,
    /// The version of the Bencher Metric Format that your project in Bencher reads.
    #[arg(long, value_name = "N", default_value = "1", requires = "bencher", hide_possible_values = true)]
    bmf_version: bencher::Version,
}

/// A result in all its forms.
pub(super) struct Shown<'a> {
    pub(super) report: Report,
    pub(super) measures: Measures,
    pub(super) profile: Option<&'a Profile>,
}

impl Shown<'_> {
    pub(super) fn new(report: Report, measures: impl Into<Measures>) -> Self {
        Self { report, measures: measures.into(), profile: None }
    }
}

impl Outputs {
    /// Checks that the requested files can be written.
    pub(super) fn check(&self) -> Result<(), Error> {
        let json = self.json.iter().filter(|path| *path != Path::new("-"));
        for path in json.clone() {
            check_not_later::<Benchmark>(path)?;
            check_not_later::<GateResult>(path)?;
            check_not_later::<SelfTest>(path)?;
        }

        json.chain(&self.markdown)
            .chain(&self.html)
            .chain(&self.junit)
            .chain(&self.bencher)
            .try_for_each(|path| check_writable(path))
    }

    /// Shows the report on the terminal and writes the requested files. `folder` is that of the run, if it has one.
    pub(super) fn write(
        &self,
        document: &impl serde::Serialize,
        Shown { report, measures, profile }: &Shown<'_>,
        folder: Option<&Path>,
        terminal: &mut Terminal<'_>,
    ) -> Result<(), Error> {
        let json = || Ok::<_, io::Error>(serde_json::to_string_pretty(document)? + "\n");
        // JSON on the standard output moves the report to the standard error.
        let mut out = &mut terminal.out;
        match self.json.as_deref() {
            Some(path) if path == Path::new("-") => {
                out.write_raw(&json()?);
                out = &mut terminal.err;
            }
            Some(path) => write_text(path, &json()?)?,
            None => {}
        }
        if let Some(path) = &self.markdown {
            write_text(path, &report.markdown())?;
        }
        if let Some(path) = &self.html {
            write_text(path, &report.html_with(*profile))?;
        }
        if let Some(path) = &self.junit {
            write_text(path, &report.junit())?;
        }
        if let Some(path) = &self.bencher {
            write_text(path, &measures.json(self.bmf_version))?;
        }
        let text = report.text(out.colour);
        out.write_raw(&text);
        if let Some(folder) = folder {
            writeln!(out, "{}", name_text(folder.join(PAGE)));
        }
        Ok(())
    }
}

/// Stores a run. A failure is only a warning, so that the report is still shown.
pub(super) fn keep<T>(terminal: &mut Terminal<'_>, store: impl FnOnce() -> Result<T, Error>) -> Option<T> {
    store().inspect_err(|error| writeln!(terminal.err, "warning: this run is not kept: {error}")).ok()
}

/// Says why a verb has no result, and returns its exit code.
pub(super) fn fail(error: &Error, terminal: &mut Terminal<'_>) -> u8 {
    match error {
        Error::Scenario(diagnostics) => terminal.mistakes(diagnostics),
        _ => writeln!(terminal.err, "error: {error}"),
    }
    error.exit_code()
}

/// Progress on the standard error: a terminal shows the latest line, a log every one.
pub(super) struct Progress<'t, 'o>(&'t mut Output<'o>);

impl<'t, 'o> Progress<'t, 'o> {
    pub(super) fn new(terminal: &'t mut Terminal<'o>) -> Self {
        Self(&mut terminal.err)
    }

    pub(super) fn show(&mut self, text: &str) {
        let text = name_text(text);
        if self.0.live {
            self.0.overwrite(&text);
        } else {
            writeln!(self.0, "{text}");
        }
    }
}

impl Drop for Progress<'_, '_> {
    fn drop(&mut self) {
        if self.0.live {
            self.0.overwrite("");
        }
    }
}
