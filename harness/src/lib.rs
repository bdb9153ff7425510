//! Tests of whole clusters: a scenario file starts nodes, breaks them, and says what must hold.
//!
//! The same file runs with all nodes in one process (`inproc`), with one OS process per node (`process`), in
//! namespaces or containers (`namespace`, `docker`), and simulated in virtual time (`sim`), where a seed repeats a run
//! exactly. This crate puts your own code into those runs, and makes a test of each file.
//!
//! # A suite
//!
//! A suite is a test target without the standard harness. The command `regatta init` adds one to a crate:
//!
//! ```toml
//! [[test]]
//! name = "scenarios"
//! harness = false
//! ```
//!
//! Its `main`, in `tests/scenarios.rs`, names the [behaviours](behaviour) that processes can have and calls
//! [`suite`]:
//!
//! ```no_run
//! use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
//!
//! /// Answers each request with the argument `greeting`.
//! async fn greeter(mut inbox: Inbox, setup: Setup) {
//!     let greeting = setup.text("greeting").unwrap_or("hello");
//!     while let Some(request) = inbox.next().await {
//!         let reply = request.reply(inbox.context.pid(), Some(greeting.as_bytes()));
//!         inbox.send(request.from, reply).await;
//!     }
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     let mut behaviours = Behaviours::default();
//!     behaviours.add("greeter", greeter);
//!     regatta_harness::suite("scenarios", behaviours)
//! }
//! ```
//!
//! A typed server of your service needs no such loop:
//! [`add_server_proxy`](behaviour::Behaviours::add_server_proxy) lets steps and loads call it.
//!
//! # A scenario, and a checker of its history
//!
//! `cargo test` runs each file below `scenarios` in each of its worlds. A file can also name a checker, which
//! reads the [history] of the run when it has ended. This example runs one file from a program:
//!
//! ```
//! use regatta_harness::behaviour::Behaviours;
//! use regatta_harness::history::{EventKind, History};
//! use regatta_harness::run::{Outcome, RunOptions, World, load_str, run};
//!
//! const SCENARIO: &str = r#"
//!     about  = "A call from another node is answered."
//!     worlds = ["sim"]
//!
//!     [[node]]
//!     name  = "n"
//!     count = 2
//!
//!     [[process]]
//!     on        = "n2"
//!     behaviour = "echo"
//!     global    = "svc/echo"
//!
//!     [[step]]
//!     await = "'svc/echo' in nodes[0].names"
//!
//!     [[step]]
//!     call = { from = "n1", to = "svc/echo" }
//!
//!     [[expect]]
//!     id      = "answered-once"
//!     history = "one-reply"
//! "#;
//!
//! fn one_reply(history: &History) -> Result<(), String> {
//!     let is_reply = |kind: &EventKind| matches!(kind, EventKind::Sent(message) if message.kind == "reply");
//!     match history.events.iter().filter(|event| is_reply(&event.kind)).count() {
//!         1 => Ok(()),
//!         replies => Err(format!("{replies} replies were sent")),
//!     }
//! }
//!
//! let mut behaviours = Behaviours::default();
//! behaviours.add_checker("one-reply", one_reply);
//!
//! let mut cells = load_str("call.toml", SCENARIO, &behaviours.vocabulary()).expect("the file is valid");
//! let options = RunOptions { behaviours, ..RunOptions::default() };
//! let report = run(cells.remove(0).into(), World::Sim, &options);
//! assert_eq!(report.outcome, Outcome::Pass);
//! ```
//!
//! In a suite, a run that does not pass leaves a folder that explains it. `regatta replay` repeats the run, and
//! `regatta shrink` reduces it to a minimal scenario. `regatta explore` adds faults to the files, and looks for new failures.
//!
//! # Modules
//!
//! | To | See |
//! |---|---|
//! | write what processes do | [`behaviour`] |
//! | run a service that is a plain function, with threads of its own | [`add_program`](behaviour::Behaviours::add_program) |
//! | run a service with sockets of its own | [`add_service`](behaviour::Behaviours::add_service), [`http`] |
//! | check what happened in a run | [`history`] |
//! | check that a service is linearizable | [`add_client`](behaviour::Behaviours::add_client), [`linear`] |
//! | count the allocations of a load | [`load::allocation`] |
//! | run a scenario from a program | [`run`] |
//!
//! In the repository, `docs/SCENARIOS.md` is the reference of scenario files, and `docs/TOKIO.md` adds a suite to
//! a crate and finds a first bug.

pub mod behaviour;
mod cli;
mod explore;
pub mod history;
pub mod http;
pub mod load;
mod report;
pub mod run;
mod shrink;
mod suite;
mod world;

pub use regatta_linear as linear;
pub use suite::suite;

/// What the command `regatta` and Regatta's own tests need. This module is internal, and any release may change it.
#[doc(hidden)]
pub mod internal {
    pub use regatta_node::image::{Image, ImageError, Images};

    pub use crate::cli::{EXIT_CODES, Explore, Terminal, Verb, main, suite};
    pub use crate::shrink::shrink;
    pub use crate::world::DockerOptions;
}

/// The Rust code of the README compiles, and its first example runs.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;

/// The programs of the guide to processes run, and their assertions hold.
#[cfg(doctest)]
#[doc = include_str!("../../docs/PROCESSES.md")]
struct ProcessesGuide;
