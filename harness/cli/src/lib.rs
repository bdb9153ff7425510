//! The command `regatta`: one file per verb.
//!
//! The command is for users. This library is internal, and any release may change its API.
//!
//! `run`, `check`, `replay`, `shrink` and `explore` are those of every suite; in a project with a suite, the
//! suite itself carries them out (`hand_over`). `bench` and `gate` compare many runs. `linear` checks linearizability.
//! `new` writes a service to start from, and `init` adds a scenario to an existing project. `node`, `attach` and `top` come from
//! [`regatta_console`], and `secret`, `ca` and `acl` from [`regatta_ctl`].
//!
//! A benchmark or a build script can call the command without starting a program:
//!
//! ```no_run
//! let code = regatta_cli::main(["regatta", "bench", "scenarios/load", "--save", "before"]);
//! std::process::exit(code.into());
//! ```

mod bench;
mod completions;
mod gate;
mod hand_over;
mod init;
mod linear;
mod new;
mod output;
mod source;

use std::ffi::OsString;

use clap::{CommandFactory, Parser, Subcommand};
use regatta_console::verb::{AttachArgs, NodeArgs, TopArgs};
use regatta_ctl::{AclArgs, CaArgs, SecretArgs};
use regatta_harness::behaviour::Behaviours;
use regatta_harness::internal::EXIT_CODES;
use regatta_suite::{Choice, EXPLORE_PROFILE};

/// Test and measure clusters with scenario files, look into running ones, and manage their certificates.
#[derive(Debug, Parser)]
#[command(name = "regatta", version, after_help = EXIT_CODES)]
struct Cli {
    #[command(flatten)]
    choice: Choice,
    #[command(subcommand)]
    verb: Verb,
}

impl Cli {
    /// The choice of a suite, with this profile unless the command line names one.
    fn choice_with(&self, profile: Option<String>) -> Choice {
        Choice { profile: self.choice.profile.clone().or(profile), ..self.choice.clone() }
    }
}

#[derive(Debug, Subcommand)]
enum Verb {
    New(new::NewArgs),
    Init(init::InitArgs),
    #[command(flatten)]
    Suite(regatta_harness::internal::Verb),
    Explore(regatta_harness::internal::Explore),
    Bench(bench::BenchArgs),
    Gate(gate::GateArgs),
    Linear(linear::LinearArgs),
    Node(NodeArgs),
    Attach(AttachArgs),
    Top(TopArgs),
    #[cfg(feature = "ui")]
    Ui(regatta_ui::UiArgs),
    /// Show runs, a live cluster and results in a browser. Needs a build with `--features ui`.
    #[cfg(not(feature = "ui"))]
    Ui {
        #[arg(allow_hyphen_values = true, hide = true)]
        arguments: Vec<OsString>,
    },
    Secret(SecretArgs),
    Ca(CaArgs),
    Acl(AclArgs),
    Completions(completions::CompletionsArgs),
}

/// Runs the command line `arguments`, whose first is the name of the program, and returns the exit code.
pub fn main(arguments: impl IntoIterator<Item: Into<OsString>>) -> u8 {
    let arguments: &[OsString] = &Vec::from_iter(arguments.into_iter().map(Into::into));
    let mut behaviours = Behaviours::default();
    regatta_model::install(&mut behaviours);
    behaviours.is_of_command = true;

    regatta_harness::internal::main(arguments, &behaviours, "regatta", |cli: &Cli, terminal| {
        let result = match &cli.verb {
            Verb::Suite(verb) => {
                let choice = cli.choice_with(verb.profile_to_build());
                match verb.revision_to_build() {
                    Some(revision) => hand_over::with_previous(&revision, &choice, arguments, terminal),
                    None => hand_over::to_suite(&choice, arguments, terminal).map(|()| verb.run(terminal)),
                }
            }
            Verb::Explore(verb) => {
                let choice = cli.choice_with(Some(EXPLORE_PROFILE.to_owned()));
                hand_over::to_suite(&choice, arguments, terminal).map(|()| verb.run_without_suite(terminal))
            }
            Verb::Bench(bench) => bench.run(&cli.choice, terminal),
            Verb::Gate(gate) => gate.run(&cli.choice, terminal),
            Verb::New(new) => return new.run(terminal),
            Verb::Init(init) => return init.run(&cli.choice, terminal),
            Verb::Linear(linear) => return linear.run(terminal),
            Verb::Node(node) => return node.run(),
            Verb::Attach(attach) => return attach.run(),
            Verb::Top(top) => return top.run(),
            #[cfg(feature = "ui")]
            Verb::Ui(ui) => ui.run(&cli.choice).map_err(Into::into),
            #[cfg(not(feature = "ui"))]
            Verb::Ui { .. } => Err("this build has no `ui`; build it with `--features ui`".to_owned().into()),
            Verb::Secret(secret) => return secret.run(&mut terminal.out, &mut terminal.err),
            Verb::Ca(ca) => return ca.run(&mut terminal.out, &mut terminal.err),
            Verb::Acl(acl) => return acl.run(&mut terminal.out, &mut terminal.err),
            Verb::Completions(completions) => return completions.run(&Cli::command(), terminal),
        };
        result.unwrap_or_else(|error| output::fail(&error, terminal))
    })
}
