//! One trial: a program runs a scenario in a process of its own and reports what it measured.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::format::FormatError;
use regatta_scenario::document::{FORMAT, GO, Outcome, READY, ScenarioResult, TRIAL_VARIABLE};
use regatta_scenario::{World, exit, read_only};
use regatta_suite::child::{self, STOPS_WITHIN};
use regatta_suite::{Program, Stop};
use serde::Deserialize;

use crate::error::TrialError;

/// How long a trial, or one of its turns, may take.
pub(crate) const TRIAL_TIMEOUT: Duration = Duration::from_secs(120);
/// How many lines of its standard error explain a trial without results.
const LAST_LINES_MAX: usize = 5;
/// The option of `run` without which it skips a scenario for its tags. A gate skips none.
pub(crate) const LONG: &str = "--long";

/// A program, and the scenario that it runs.
#[derive(Debug, Clone)]
pub struct Arm {
    /// The program of a suite.
    pub program: Program,
    /// The scenario file, as an absolute path.
    pub scenario: PathBuf,
    /// Where it runs; by default the first world that the file names.
    pub world: Option<World>,
}

/// Figures by load and name: `latency.p50_us`.
pub type NamedFigures = BTreeMap<String, f64>;

impl Arm {
    /// Runs the scenario once, with further `options` of `run`.
    pub(crate) fn run(
        &self,
        seed: u64,
        options: &[&str],
        timeout: Duration,
    ) -> Result<Vec<ScenarioResult>, TrialError> {
        let mut trial = Trial::start(self.command(seed).args(options), self.program.stop())?;
        trial.wait(timeout)?;
        trial.results()
    }

    /// The command that runs the scenario once and prints its results as JSON.
    pub(crate) fn command(&self, seed: u64) -> Command {
        let mut command = self.program.command();
        command.arg("run").arg(&self.scenario).args(["--json", "-", "--seed", &seed.to_string()]);
        command.env(TRIAL_VARIABLE, "1");
        if let Some(world) = self.world {
            command.args(["--world", world.name()]);
        }
        if self.world == Some(World::Sim) {
            // Exact values are compared between hosts, and each line of a log allocates.
            command.env_remove("RUST_LOG");
        }
        command.args(&self.program.containers);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

/// The figures of a run; an error if it did not pass, or it or one of its loads measured nothing.
pub(crate) fn figures_of(run: &ScenarioResult) -> Result<NamedFigures, TrialError> {
    // Later findings may follow from the first, as when an expectation lacks the figures of the load.
    let harness_was_late =
        run.outcome == Outcome::Invalid.name() && run.findings.first().is_some_and(|it| it.harness_was_late);
    let failed = |detail| Err(TrialError::Failed { outcome: run.outcome.clone(), detail, harness_was_late });
    if run.outcome == Outcome::Interrupted.name() {
        return Err(TrialError::Interrupted);
    }
    if run.outcome != "pass" {
        let messages = run.findings.iter().map(|found| match &found.values {
            // `bench URL` has no file that the user could run to see these values.
            Some(values) if matches!(found.subject, Subject::Body { .. }) => {
                format!("{} {}", found.message, values.replacen('\n', " ", 1).replace('\n', ", "))
            }
            _ => found.message.clone(),
        });
        // The result lacks the run's note on this.
        let refused = read_only::line_in(&run.findings).filter(|_| run.world == World::Namespace.name());
        return failed(Vec::from_iter(messages.chain(refused.map(read_only::explanation))).join("; "));
    }
    if run.figures.is_empty() {
        return failed("it measured nothing".to_owned());
    }
    // A file may tolerate that.
    if let Some(load) = run.timeline.loads.iter().find(|load| !run.figures.contains_key(&load.name)) {
        return failed(format!("the load `{}` has no figures", load.name));
    }
    let named = run.figures.iter().flat_map(|(load, figures)| {
        figures.numbers().into_iter().map(move |(name, value)| (format!("{load}.{name}"), value))
    });
    Ok(named.collect())
}

/// A trial that runs. Dropping it ends its process.
pub(crate) struct Trial {
    child: Child,
    stop: Stop,
    /// The lines of its standard output.
    lines: Receiver<String>,
    /// Those read so far that belong to the document.
    document: String,
    /// Reads its standard error.
    messages: Option<JoinHandle<String>>,
}

impl Trial {
    pub(crate) fn start(command: &mut Command, stop: &Stop) -> Result<Self, TrialError> {
        let mut child = child::spawn(command).map_err(|source| {
            let program = PathBuf::from(command.get_program());
            TrialError::Start { program, source }
        })?;
        let stdout = BufReader::new(child.stdout.take().expect("the output is piped"));
        let mut stderr = child.stderr.take().expect("the output is piped");
        // Each pipe has its own reader, since a full one would block the process.
        let messages = thread::spawn(move || {
            let mut bytes = Vec::new();
            let _partial = stderr.read_to_end(&mut bytes);
            String::from_utf8_lossy(&bytes).into_owned()
        });
        let (sender, lines) = mpsc::channel();
        // Sending fails if the trial has been dropped.
        thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Ok(Self { child, stop: stop.clone(), lines, document: String::new(), messages: Some(messages) })
    }

    /// Waits until the trial asks for a turn (`true`) or has ended (`false`).
    pub(crate) fn wait(&mut self, timeout: Duration) -> Result<bool, TrialError> {
        let started = Instant::now();
        loop {
            let left = timeout.saturating_sub(started.elapsed());
            match self.lines.recv_timeout(left.min(STOPS_WITHIN)) {
                Ok(line) if line == READY => return Ok(true),
                Ok(line) => self.document.push_str(&line),
                // An interruption from the terminal ends the trial too.
                Err(_) if self.stop.is_stopped() => return Err(TrialError::Interrupted),
                Err(RecvTimeoutError::Disconnected) => return Ok(false),
                Err(RecvTimeoutError::Timeout) if left > STOPS_WITHIN => {}
                Err(RecvTimeoutError::Timeout) => return Err(TrialError::Timeout(timeout)),
            }
        }
    }

    /// Grants a turn and waits for its end, as [`Self::wait`] does.
    pub(super) fn take_turn(&mut self, timeout: Duration) -> Result<bool, TrialError> {
        if let Some(input) = &mut self.child.stdin {
            // Writing fails if the process has ended, which `wait` reports.
            let _ = writeln!(input, "{GO}").and_then(|()| input.flush());
        }
        self.wait(timeout)
    }

    /// The results of a trial that has ended.
    pub(crate) fn results(mut self) -> Result<Vec<ScenarioResult>, TrialError> {
        /// What is read of the program's document: the rest may differ between revisions.
        #[derive(Deserialize)]
        struct Results {
            scenarios: Vec<ScenarioResult>,
        }
        let why = match FORMAT.parse(&self.document) {
            Ok(Results { scenarios }) if !scenarios.is_empty() => return Ok(scenarios),
            Ok(_) => "no scenario was run".to_owned(),
            Err(FormatError::Damaged { source, .. }) => source.to_string(),
            Err(error) => return Err(TrialError::Document(error)),
        };
        let status = self.child.wait();
        let has_mistakes = status.as_ref().is_ok_and(|status| status.code() == Some(exit::BAD_FILE.into()));
        let code = status.map_or_else(
            |error| error.to_string(),
            |status| status.code().map_or_else(|| status.to_string(), |code| code.to_string()),
        );

        let messages = self.messages.take().and_then(|reader| reader.join().ok()).unwrap_or_default();
        let lines: Vec<&str> = messages.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let detail = match lines.first() {
            None => why,
            // The lines after it quote the file.
            Some(first) if has_mistakes => (*first).to_owned(),
            Some(_) => lines[lines.len().saturating_sub(LAST_LINES_MAX)..].join("; "),
        };
        Err(TrialError::NoResults { code, detail })
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        // A trial that waits for its turn reads this.
        drop(self.child.stdin.take());
        child::end(&mut self.child);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_by_load_and_name_and_only_of_a_run_that_passed() {
        let run = |outcome: &str| -> ScenarioResult {
            let text = format!(
                r#"{{"outcome":"{outcome}","figures":{{"latency":{{"p50_us":12.5,"model":"closed"}}}},
                   "findings":[{{"outcome":"fail","line":null,"what":"x","message":"why","values":null}}]}}"#
            );
            serde_json::from_str(&text).expect("a run")
        };
        let figures = figures_of(&run("pass")).expect("figures");
        assert_eq!(figures.get("latency.p50_us"), Some(&12.5));
        assert_eq!(figures.get("latency.model"), None);
        let failed = figures_of(&run("fail")).expect_err("no figures");
        assert_eq!(failed.to_string(), "the scenario's outcome is `fail`: why");
    }

    #[test]
    fn the_figures_of_an_earlier_build_get_todays_names_and_those_of_a_later_one_are_refused() {
        let results = |schema: &str| {
            let run =
                r#"{"outcome":"pass","figures":{"l":{"times_sealed_udp":0.5,"ladder":[{"rate":7.0}]}}}"#;
            let mut command = Command::new("echo");
            command.arg(format!(r#"{{"schema":"{schema}","scenarios":[{run}]}}"#));
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
            let mut trial = Trial::start(&mut command, &Stop::default()).expect("it starts");
            assert!(!trial.wait(TRIAL_TIMEOUT).expect("it ends"));
            trial.results()
        };
        let figures = &results("regatta.run/1").expect("results")[0].figures["l"];
        assert_eq!((figures.normalized_rate, figures.steps[0].rate), (Some(0.5), 7.0));
        let refused = results("regatta.run/99").expect_err("a later version").to_string();
        assert!(refused.contains("`regatta.run/99`"), "{refused}");
    }

    #[test]
    fn a_build_that_does_not_know_the_scenario_is_not_taken_for_a_failure() {
        let mut command = Command::new("sh");
        command
            .args(["-c", "echo 'error: unknown key `work`' >&2; echo 'help: see --in-turns' >&2; exit 65"]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut trial = Trial::start(&mut command, &Stop::default()).expect("a shell");
        assert!(!trial.wait(TRIAL_TIMEOUT).expect("it ends"));
        assert_eq!(
            trial.results().expect_err("no figures").to_string(),
            "the program printed no results (exit code 65): error: unknown key `work`"
        );
    }
}
