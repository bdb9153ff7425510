//! The arguments of a test target. `cargo test -- ARGUMENTS` gives the same ones to every target, so a suite takes all that
//! libtest takes on stable Rust. libtest-mimic knows most of them; this adds the rest.

use std::ffi::OsString;

use clap::builder::Resettable;
use clap::{CommandFactory, FromArgMatches, Parser};
use libtest_mimic::{Arguments, Trial};

/// The environment variable with the number of tests that run at the same time.
const THREADS_VARIABLE: &str = "RUST_TEST_THREADS";

/// Run scenario files as tests. `regatta` as the first argument runs the command of that name instead.
#[derive(Debug, Parser)]
pub(super) struct TestArguments {
    #[command(flatten)]
    common: Arguments,
    /// More filters: a test runs if its name contains any of them.
    #[arg(value_name = "FILTER")]
    more_filters: Vec<String>,
    /// No-op: the output of tests is never captured.
    #[arg(long)]
    no_capture: bool,
    /// No-op: no scenario is expected to panic.
    #[arg(long)]
    exclude_should_panic: bool,
}

impl TestArguments {
    /// Reads the arguments, of which the first is the program's name.
    ///
    /// # Errors
    /// One of them is wrong, or asks for help.
    pub(super) fn read(
        arguments: impl IntoIterator<Item: Into<OsString> + Clone>,
    ) -> Result<Self, clap::Error> {
        let command = Self::command()
            .mut_arg("quiet", |quiet| quiet.conflicts_with(Resettable::Reset))
            .mut_arg("test", |test| test.conflicts_with(Resettable::Reset));
        Self::from_arg_matches(&command.try_get_matches_from(arguments)?)
    }

    /// The same choices among these tests, as libtest-mimic takes them.
    pub(super) fn among(self, trials: &[Trial]) -> Arguments {
        let mut common = self.common;
        common.quiet &= common.format.is_none();
        if common.test && common.bench {
            // There are no benchmarks to run beside the tests.
            common.bench = false;
        }
        let from_variable =
            || std::env::var(THREADS_VARIABLE).ok()?.parse().ok().filter(|threads| *threads > 0);
        common.test_threads = common.test_threads.or_else(from_variable);
        if self.more_filters.is_empty() {
            return common;
        }

        // It takes one filter, but any number of names to skip.
        let filters = common.filter.take().into_iter().chain(self.more_filters);
        let each: Vec<_> =
            filters.map(|filter| Arguments { filter: Some(filter), ..common.clone() }).collect();
        let unwanted = trials.iter().filter(|trial| each.iter().all(|one| one.is_filtered_out(trial)));
        Arguments { exact: true, skip: unwanted.map(|trial| trial.name().to_owned()).collect(), ..common }
    }
}
