//! A call of a thread that the simulator does not model.

use std::backtrace::Backtrace;
use std::sync::Arc;

use super::frames::of_service;

/// A call that the simulator does not model, so that the rest of the run says nothing about the service.
#[derive(Debug, Clone)]
pub struct Limit {
    /// What a report calls it.
    pub call: String,
    /// What a service can do instead, as a command.
    pub remedy: &'static str,
    /// The thread that has made the call.
    pub caller: Holder,
    pub(crate) stack: Stack,
}

/// Where a thread has met a limit.
#[derive(Debug, Clone)]
pub(crate) enum Stack {
    /// `None` if the thread has not answered.
    OfService(Option<Arc<Backtrace>>),
    /// The innermost functions.
    #[cfg_attr(not(traces_programs), allow(dead_code, reason = "only the tracer has such stacks"))]
    OfProgram(Vec<String>),
}

/// The thread of a node that has the turn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The name of its node.
    pub node: Arc<str>,
    /// What a report calls it.
    pub name: String,
    pub(crate) kernel_id: Option<i32>,
}

impl Limit {
    /// The thread, and then a line for each of its innermost functions.
    pub fn stack(&self) -> String {
        let (act, frames) = match &self.stack {
            Stack::OfService(Some(backtrace)) => ("has made the call", of_service(&backtrace.to_string())),
            Stack::OfService(None) => (UNKNOWN_STACK, Vec::new()),
            Stack::OfProgram(frames) => ("has met the limit", frames.clone()),
        };
        let head = format!("{} on `{}` {act}", self.caller.name, self.caller.node);
        frames.iter().fold(head, |text, frame| text + "\n    in " + frame)
    }
}

const UNKNOWN_STACK: &str =
    "has made the call\n    its stack is unknown; it may block the signal SIGURG, which asks for the stack";
