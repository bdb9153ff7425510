//! Asks a program from its own node: whether it is ready, whether it is in a state, or for `run`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_scenario::model::{CommandLine, Probe, ProbeKind, RunCommand};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::child::{Child, Role};
use super::files::{CommandFiles, CommandOf, Transcript};
use super::output::LastLines;
use super::template::fill;
use super::words::has_words;
use crate::behaviour::Lines;
use crate::behaviour::Setup;
use crate::behaviour::machine::Stdout;
use crate::http::Request;

/// The pause before a probe that has failed is asked again.
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// A command costs real time even in a simulation, so the pause before the next one grows to this share of the wait so far.
const PAUSE_SHARE: f64 = 0.125;
/// So much of a command's output is its answer.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// A shell exits with these statuses if it cannot execute or find a command.
const NOT_EXECUTED: [i32; 2] = [126, 127];

/// What a probe that succeeds has said.
#[derive(Default)]
pub(crate) struct Answer {
    /// The body, or the standard output.
    pub(crate) text: String,
    /// The last lines of the standard error, each after a line break.
    pub(crate) errors: String,
}

/// Why a probe has not succeeded.
#[derive(Debug, Clone, Error, Serialize, Deserialize)]
pub enum NoAnswer {
    /// That may change.
    #[error("{0}")]
    Failed(String),
    /// It cannot be asked, so that says nothing about the program.
    #[error("{0}")]
    Broken(String),
}

impl NoAnswer {
    /// The same kind of failure with another text.
    #[must_use]
    pub fn reworded(self, change: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Failed(why) => Self::Failed(change(why)),
            Self::Broken(why) => Self::Broken(change(why)),
        }
    }
}

/// An attempt of a probe that has not succeeded.
pub(super) struct Miss {
    pub(super) why: NoAnswer,
    /// Whether the probe has worked, and its answer is no.
    pub(super) is_denial: bool,
}

impl Miss {
    const fn denial(why: String) -> Self {
        Self { why: NoAnswer::Failed(why), is_denial: true }
    }
}

impl From<NoAnswer> for Miss {
    fn from(why: NoAnswer) -> Self {
        Self { why, is_denial: false }
    }
}

/// Returns the answer. All that a command prints goes to the file `transcript`.
///
/// # Errors
/// Why the probe has failed.
pub(super) async fn ask(probe: &Probe, transcript: Option<&Path>, setup: &Setup) -> Result<Answer, NoAnswer> {
    attempt(probe, transcript, setup).await.map_err(|miss| miss.why)
}

/// Like [`ask`], but tells a negative answer from a missing answer.
pub(super) async fn attempt(probe: &Probe, transcript: Option<&Path>, setup: &Setup) -> Result<Answer, Miss> {
    // A probe with `contains` asks for a text, and gets none with a bad status.
    let asks_for_status = probe.contains.is_none();
    let answer = match &probe.kind {
        ProbeKind::Port(port) => {
            let address = setup.host().port(*port);
            TcpStream::connect(address).await.map_err(|error| Miss::denial(format!("{address}: {error}")))?;
            Answer::default()
        }
        ProbeKind::Http { port, path } => {
            let address = setup.host().port(*port);
            let failed =
                |why: &dyn std::fmt::Display| NoAnswer::Failed(format!("GET http://{address}{path}: {why}"));
            let response = Request::new("GET", path).send(address).await.map_err(|error| failed(&error))?;
            if !(200..300).contains(&response.status()) {
                let why = failed(&format!("status {}", response.status()));
                return Err(Miss { why, is_denial: asks_for_status });
            }
            Answer { text: response.text().await.map_err(|error| failed(&error))?, ..Answer::default() }
        }
        ProbeKind::Command(line) => output(line, transcript, setup)
            .await
            .map_err(|miss| Miss { is_denial: miss.is_denial && asks_for_status, ..miss })?,
    };

    let Some(wanted) = &probe.contains else { return Ok(answer) };
    let wanted = fill(wanted, setup).map_err(NoAnswer::Broken)?;
    let wanted = wanted.to_string_lossy();
    if wanted.is_empty() {
        let why = "`contains` is empty, so any output would match; to require no output, use `test -z`";
        return Err(NoAnswer::Broken(why.to_owned()).into());
    }
    if has_words(&answer.text, &wanted) {
        return Ok(answer);
    }

    let last = LastLines::default();
    answer.text.lines().for_each(|line| last.push(line));
    let lacks = if probe.contains.as_ref().is_some_and(|text| !text.variables().is_empty()) {
        "the answer lacks the text of `contains`, which has a value from the environment".to_owned()
    } else if answer.text.contains(&*wanted) {
        format!("the answer has {wanted:?} only inside a longer word or number")
    } else {
        format!("the answer lacks {wanted:?}")
    };
    Err(Miss::denial(last.below(lacks)))
}

/// The times of [`ask_until`].
#[derive(Clone, Copy)]
pub(super) struct Attempts {
    /// How long one attempt may take.
    pub(super) patience: Duration,
    /// How long all may take.
    pub(super) within: Duration,
    /// The pause before each, if the file has chosen one.
    pub(super) every: Option<Duration>,
}

/// Asks until the probe succeeds, and returns the answer.
///
/// # Errors
/// Why it had not succeeded after `within`.
pub(super) async fn ask_until(
    probe: &Probe,
    transcript: Option<&Path>,
    Attempts { mut patience, within, every }: Attempts,
    setup: &Setup,
) -> Result<Answer, NoAnswer> {
    let mut failure = "no answer".to_owned();
    let begun = Instant::now();
    let succeeds = async {
        loop {
            sleep_if_any(every).await;
            match timeout(patience, ask(probe, transcript, setup)).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(NoAnswer::Broken(why))) => return Err(NoAnswer::Broken(format!("at once: {why}"))),
                Ok(Err(NoAnswer::Failed(why))) => failure = why,
                Err(_) => {
                    failure = format!("no answer in {} s", patience.as_secs_f64());
                    // The probe may be slow, and not stuck.
                    patience = patience.saturating_mul(2);
                }
            }
            let is_command = matches!(probe.kind, ProbeKind::Command(_));
            let pause = if is_command { growing_pause(begun.elapsed(), within) } else { AGAIN_AFTER };
            sleep_if_any(every.is_none().then_some(pause)).await;
        }
    };
    let answer = timeout(within, succeeds).await;
    answer.map_err(|_| NoAnswer::Failed(format!("after {} s: {failure}", within.as_secs_f64())))?
}

/// Unlike a sleep of no time, an absent one lets no other task run.
pub(super) async fn sleep_if_any(time: Option<Duration>) {
    if let Some(time) = time {
        sleep(time).await;
    }
}

/// It shrinks again towards the end, so that what has settled just in time still passes.
fn growing_pause(waited: Duration, within: Duration) -> Duration {
    waited.mul_f64(PAUSE_SHARE).min(within.saturating_sub(waited) / 2).max(AGAIN_AFTER)
}

/// Runs the command of a step or an expectation on this node, and returns the output without the white space around it.
///
/// # Errors
/// Why the command has not succeeded.
pub(crate) async fn run_command(
    run: &RunCommand,
    of: CommandOf,
    within: Duration,
    setup: &Setup,
) -> Result<Answer, NoAnswer> {
    let transcript = CommandFiles::open(&setup.shared).map_err(without_file)?.transcript(of, &setup.node);
    let answer = if run.retry {
        let attempts = Attempts { patience: within, within, every: None };
        let answer = ask_until(&run.probe, Some(&transcript), attempts, setup).await;
        answer.map_err(|why| why.reworded(|why| format!("it is given up {why}")))?
    } else {
        let late = format!(
            "the command was killed after {} s, and may have had an effect; `within` sets that limit",
            within.as_secs_f64()
        );
        timeout(within, ask(&run.probe, Some(&transcript), setup))
            .await
            .map_err(|_| NoAnswer::Failed(late))??
    };
    let last = LastLines::default();
    answer.text.lines().for_each(|line| last.log(line, setup));
    Ok(Answer { text: answer.text.trim().to_owned(), ..answer })
}

async fn output(line: &CommandLine, transcript: Option<&Path>, setup: &Setup) -> Result<Answer, Miss> {
    let transcript = transcript.map(Transcript::begin).transpose().map_err(without_file)?;
    let printed = Arc::new(Printed { transcript, ..Printed::default() });
    let lines = |take: fn(&Printed, &str)| {
        let printed = printed.clone();
        Lines::new(move |line| take(&printed, line))
    };
    let child =
        Child::start(Role::Tool, line, Stdout::Lines(lines(Printed::stdout)), lines(Printed::stderr), setup);
    let child = child.map_err(NoAnswer::Broken)?;
    let name = child.name.clone();

    let status = child.finish().await.map_err(NoAnswer::Broken)?;
    let Printed { answer, last, errors, .. } = &*printed;
    let answer = std::mem::take(&mut *answer.lock());
    if !status.success() {
        let why = NoAnswer::Failed(last.below(format!("`{name}` has ended with {status}")));
        Err(Miss { why, is_denial: status.code().is_some_and(|code| !NOT_EXECUTED.contains(&code)) })
    } else if answer.len() > ANSWER_BYTES_MAX {
        Err(NoAnswer::Broken(format!(
            "`{name}` has printed more than {ANSWER_BYTES_MAX} bytes; let it print less"
        ))
        .into())
    } else {
        Ok(Answer { text: answer, errors: errors.below(String::new()) })
    }
}

/// What a command has printed so far.
#[derive(Default)]
struct Printed {
    transcript: Option<Transcript>,
    answer: Mutex<String>,
    /// Of both outputs.
    last: LastLines,
    errors: LastLines,
}

impl Printed {
    fn stdout(&self, line: &str) {
        self.keep(line);
        let mut answer = self.answer.lock();
        if answer.len() <= ANSWER_BYTES_MAX {
            answer.push_str(line);
        }
    }

    fn stderr(&self, line: &str) {
        self.keep(line);
        self.errors.push(line);
    }

    fn keep(&self, line: &str) {
        self.last.push(line);
        self.transcript.iter().for_each(|transcript| transcript.push(line));
    }
}

fn without_file(error: std::io::Error) -> NoAnswer {
    NoAnswer::Broken(format!("the command gets no file for its output: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_tried_seldom_in_a_long_wait_and_once_more_just_before_its_end() {
        let within = Duration::from_secs(60);
        let next =
            |waited: &Duration| Some(*waited + growing_pause(*waited, within)).filter(|at| *at < within);
        let attempts = Vec::from_iter(std::iter::successors(Some(Duration::ZERO), next));

        assert_eq!(attempts[5], 5 * AGAIN_AFTER);
        assert!(attempts.len() <= 60, "{attempts:?}");
        assert!(attempts[attempts.len() - 1] + AGAIN_AFTER >= within, "{attempts:?}");
    }
}
