//! Asks a program from its own node: whether it is ready, whether it is in a state, or for the step `run`.

use std::process::Stdio;
use std::time::Duration;

use regatta_scenario::model::{CommandLine, Probe, ProbeKind, RunCommand};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::child::{Child, LastLines};
use super::template::fill;
use crate::behaviour::Setup;
use crate::http::Request;

/// The pause before a probe that has failed is asked again.
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// So much of a command's output is its answer.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Why a probe has not succeeded.
#[derive(Debug, Error)]
pub(super) enum NoAnswer {
    /// That may change.
    #[error("{0}")]
    Failed(String),
    /// It cannot be asked, so that says nothing about the program.
    #[error("{0}")]
    Broken(String),
}

/// Returns the answer.
///
/// # Errors
/// Why the probe has failed.
pub(super) async fn ask(probe: &Probe, setup: &Setup) -> Result<String, NoAnswer> {
    let answer = match &probe.kind {
        ProbeKind::Port(port) => {
            let address = setup.host().port(*port);
            TcpStream::connect(address)
                .await
                .map_err(|error| NoAnswer::Failed(format!("{address}: {error}")))?;
            String::new()
        }
        ProbeKind::Http { port, path } => {
            let address = setup.host().port(*port);
            let failed =
                |why: &dyn std::fmt::Display| NoAnswer::Failed(format!("GET http://{address}{path}: {why}"));
            let response = Request::new("GET", path).send(address).await.map_err(|error| failed(&error))?;
            if !(200..300).contains(&response.status()) {
                return Err(failed(&format!("status {}", response.status())));
            }
            response.text().await.map_err(|error| failed(&error))?
        }
        ProbeKind::Command(line) => output(line, setup).await?,
    };

    let wanted =
        probe.contains.as_ref().map(|text| fill(text, setup)).transpose().map_err(NoAnswer::Broken)?;
    let wanted = wanted.as_deref().unwrap_or_default().to_string_lossy();
    if answer.contains(&*wanted) {
        return Ok(answer);
    }
    let last = LastLines::default();
    answer.lines().for_each(|line| last.push(line));
    Err(NoAnswer::Failed(last.below(format!("the answer lacks {wanted:?}"))))
}

/// Asks until the probe succeeds, each time for at most `patience`, and returns the answer.
///
/// # Errors
/// Why it had not succeeded after `within`.
pub(super) async fn ask_until(
    probe: &Probe,
    patience: Duration,
    within: Duration,
    setup: &Setup,
) -> Result<String, String> {
    let mut failure = "no answer".to_owned();
    let succeeds = async {
        loop {
            match timeout(patience, ask(probe, setup)).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(NoAnswer::Broken(why))) => return Err(format!("at once: {why}")),
                Ok(Err(NoAnswer::Failed(why))) => failure = why,
                Err(_) => failure = format!("no answer in {} s", patience.as_secs_f64()),
            }
            sleep(AGAIN_AFTER).await;
        }
    };
    let answer = timeout(within, succeeds).await;
    answer.map_err(|_| format!("after {} s: {failure}", within.as_secs_f64()))?
}

/// Does the step `run` on this node, and returns the output without the white space around it.
///
/// # Errors
/// Why the step has failed.
pub(crate) async fn run_step(run: &RunCommand, within: Duration, setup: &Setup) -> Result<String, String> {
    let answer = if run.retry {
        ask_until(&run.probe, within, within, setup).await.map_err(|why| format!("it is given up {why}"))?
    } else {
        let late = |_| {
            format!("the command was killed after {} s, and may have had an effect", within.as_secs_f64())
        };
        timeout(within, ask(&run.probe, setup)).await.map_err(late)?.map_err(|why| why.to_string())?
    };
    let last = LastLines::default();
    answer.lines().for_each(|line| last.log(line, setup));
    Ok(answer.trim().to_owned())
}

async fn output(line: &CommandLine, setup: &Setup) -> Result<String, NoAnswer> {
    let child = Child::start(line, Stdio::piped(), setup).map_err(NoAnswer::Broken)?;
    let name = child.name.clone();
    let (mut answer, last) = (String::new(), LastLines::default());
    let on_stdout = |line: &str| {
        last.push(line);
        if answer.len() <= ANSWER_BYTES_MAX {
            answer.push_str(line);
        }
    };

    let status = child.finish(on_stdout, |line| last.push(line)).await.map_err(NoAnswer::Broken)?;
    if !status.success() {
        Err(NoAnswer::Failed(last.below(format!("`{name}` has ended with {status}"))))
    } else if answer.len() > ANSWER_BYTES_MAX {
        Err(NoAnswer::Broken(format!(
            "`{name}` has printed more than {ANSWER_BYTES_MAX} bytes; let it print less"
        )))
    } else {
        Ok(answer)
    }
}
