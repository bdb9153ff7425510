//! Runs a command that was typed at the prompt of a run.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_scenario::model::CommandLine;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::child::{Child, Role};
use crate::behaviour::machine::Stdout;
use crate::behaviour::{Lines, Setup};

/// So much of its output is shown.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

/// What such a command has done.
#[derive(Debug, Serialize, Deserialize)]
pub struct Typed {
    /// Both outputs, in the order of their lines.
    pub output: String,
    /// Why it has not succeeded, as a sentence.
    pub failure: Option<String>,
}

/// # Errors
/// Why it has not started.
pub(crate) async fn run_typed(line: &CommandLine, within: Duration, setup: &Setup) -> Result<Typed, String> {
    let output = Arc::new(Mutex::new(String::new()));
    let lines = || {
        let output = output.clone();
        Lines::new(move |line| {
            let mut output = output.lock();
            if output.len() <= OUTPUT_BYTES_MAX {
                output.push_str(line);
            }
        })
    };

    let child = Child::start(Role::Tool, line, Stdout::Lines(lines()), lines(), setup)?;
    let name = child.name.clone();
    let status = timeout(within, child.finish()).await.ok().transpose()?;
    let output = std::mem::take(&mut *output.lock());
    let failure = match status {
        None => Some(format!("`{name}` was killed after {} s, and may have had an effect", within.as_secs())),
        Some(status) if !status.success() => Some(format!("`{name}` has ended with {status}")),
        Some(_) if output.len() > OUTPUT_BYTES_MAX => {
            Some(format!("`{name}` has printed more than is shown"))
        }
        Some(_) => None,
    };
    Ok(Typed { output, failure })
}
