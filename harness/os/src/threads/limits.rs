//! A call of a thread that the simulator does not model.

use std::backtrace::Backtrace;
use std::fmt::Write as _;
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
    pub(crate) backtrace: Option<Arc<Backtrace>>,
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
        let mut text = format!("{} on `{}` has made the call", self.caller.name, self.caller.node);
        match &self.backtrace {
            Some(backtrace) => {
                of_service(&backtrace.to_string())
                    .iter()
                    .for_each(|frame| _ = write!(text, "\n    in {frame}"));
            }
            // A thread of a program is never asked for its stack.
            None if self.caller.kernel_id.is_none() => {}
            None => {
                text +=
                    "\n    its stack is unknown; it may block the signal SIGURG, which asks for the stack";
            }
        }
        text
    }
}
