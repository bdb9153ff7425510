//! Every scenario file of the project as a test.

use std::process::ExitCode;

use regatta_harness::behaviour::Behaviours;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    regatta_model::install(&mut behaviours);
    regatta_harness::suite(concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios"), behaviours)
}
