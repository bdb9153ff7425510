//! `regatta ca`: the command line of a [`CaDirectory`](regatta::cluster::CaDirectory).
//!
//! | File | Its one job |
//! |---|---|
//! | `issue`, `renew`, `revoke`, `rotate`, `status`, `show` | one verb each; `issue` also has `init` |
//! | `copy` | runs the user's command that takes files to the nodes |
//! | `running` | asks the running nodes which identity they use |
//! | `text` | times, lists and tables |
//! | `error` | why a verb fails |

mod copy;
mod error;
mod issue;
mod renew;
mod revoke;
mod rotate;
mod running;
mod show;
mod status;
mod text;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use regatta_console::output::Output;
use regatta_console::program;
use regatta_text::exit;

/// Manage the certificates of a cluster.
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 done, 1 failed or needs attention, 64 wrong command line.")]
#[command(args = regatta_console::verb::without_suite_options())]
pub struct CaArgs {
    /// The directory of the CA.
    #[arg(long, global = true, default_value = "certs", display_order = 100, value_parser = regatta_console::arguments::path())]
    dir: PathBuf,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    Init(issue::Init),
    Issue(issue::Issue),
    Renew(renew::Renew),
    Revoke(revoke::Revoke),
    Rotate(rotate::Rotate),
    Status(status::Status),
    Show(show::Show),
}

impl CaArgs {
    /// Carries out the verb, and returns the exit code.
    pub fn run(&self, out: &mut Output<'_>, err: &mut Output<'_>) -> u8 {
        let dir = &self.dir;
        let result = match &self.verb {
            Verb::Init(init) => init.run(dir, out),
            Verb::Issue(issue) => issue.run(dir, out),
            Verb::Renew(renew) => renew.run(dir, out, err),
            Verb::Revoke(revoke) => revoke.run(dir, out),
            Verb::Rotate(rotate) => rotate.run(dir, out),
            Verb::Status(status) => status.run(dir, out),
            Verb::Show(show) => show.run(out),
        };
        let Err(error) = result else { return exit::PASS };
        writeln!(err, "error: {}", program::with_own_name(error));
        exit::EXPECTATION_FAILED
    }
}
