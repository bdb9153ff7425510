//! `regatta top`

use std::time::Duration;

use clap::Args;
use regatta_text::exit;
use regatta_text::units::duration;

use super::support::{fail, without_suite_options};
use crate::connect::Destination;

/// Watch the nodes, connections and processes of a running cluster.
#[derive(Debug, Args)]
#[command(args = without_suite_options(), after_help = "Press ? for the keys.")]
pub struct TopArgs {
    #[command(flatten)]
    destination: Destination,
    /// The time between two refreshes. It grows if they would take more than 1 % of a node's core.
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = duration)]
    every: Duration,
}

impl TopArgs {
    /// Shows the cluster until the user quits.
    #[cfg(feature = "top")]
    #[must_use]
    pub fn run(&self) -> u8 {
        use std::io::{self, IsTerminal};

        use super::support::{UNAVAILABLE, with_tokio};

        if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
            let remedy = format!("{} attach NODE ps", crate::program::name());
            return fail(exit::USAGE, format!("`top` needs a terminal; for a pipe, use `{remedy}`"));
        }
        with_tokio(|tokio| match tokio.block_on(self.destination.connect()) {
            Ok((client, console)) => {
                let shown = tokio.block_on(crate::top::show(&console, self.every));
                tokio.block_on(client.close());
                shown.map_or_else(|error| fail(exit::INTERNAL, error), |()| exit::PASS)
            }
            Err(error) => fail(UNAVAILABLE, error),
        })
    }

    /// Fails, because this build lacks the view.
    #[cfg(not(feature = "top"))]
    #[must_use]
    pub fn run(&self) -> u8 {
        fail(exit::USAGE, "this build has no `top`; build it with `--features top`")
    }
}
