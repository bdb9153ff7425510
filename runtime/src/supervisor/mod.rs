//! Supervisors: processes that start others and restart them when they fail (OTP's `supervisor`).
//!
//! Describe each child with a [`ChildSpec`], list them in a [`SupervisorSpec`], and start a [`Supervisor`] like any other server, as in
//! [this example](crate#a-supervised-server-called-from-another-node). [`Restart`] says whether a child is restarted, and the
//! [`Strategy`] which others restart with it. A restart gives a child a new pid, so call it by name.
//!
//! # Invariants
//! - **No child outlives its supervisor.** Children are linked to it, and it stops them before it ends. If it
//!   is killed, the links end them.
//! - **No end is missed.** While one child is being stopped, the exits of others wait in the mailbox. The
//!   exit of a child that was stopped on purpose is dropped.
//! - **Children start one after the other and stop in reverse order.**

// | File | Its job |
// |---|---|
// | `spec` | what is supervised, and how |
// | `starter` | the ways to start a child |
// | `run` | the supervisor's process, which is a server |
// | `control` | its requests and replies |
// | `children` | its children, in the order of their start |
// | `strategy` | which children are stopped and started when one ends, as a pure function |
// | `intensity` | how many restarts are allowed |
// | `stopping` | stopping children and waiting for their ends |
// | `tree` | inspecting the supervision tree |

mod children;
mod control;
mod intensity;
mod run;
mod spec;
pub(crate) mod starter;
mod stopping;
mod strategy;
#[cfg(test)]
#[cfg(not(feature = "model"))]
mod tests;
mod tree;

pub use control::{ChildCounts, ChildError, ChildInfo, ChildState, SupervisorError};
#[doc(hidden)]
pub use control::{SupervisorReply, SupervisorRequest};
pub(crate) use run::BOUNDED_WAIT;
pub use run::Supervisor;
pub use spec::{ChildKind, ChildSpec, Restart, Shutdown, Strategy, SupervisorSpec};
pub use tree::{SupervisorTree, TreeChild};
