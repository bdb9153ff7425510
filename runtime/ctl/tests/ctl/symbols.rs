//! Reads the dynamic symbols of a program. The tests of the command `regatta` include this file too.

use std::process::Command;

/// The functions that a program exports. Each takes the place of a shared library's function with the same name.
pub(crate) fn exported_functions(program: &str) -> Vec<String> {
    let output = Command::new("nm").args(["--dynamic", "--defined-only", "--portability", program]).output();
    let output = output.expect("binutils are installed");
    assert!(output.status.success(), "{output:?}");

    let listing = String::from_utf8_lossy(&output.stdout);
    let symbols = listing.lines().filter_map(|line| line.split_once(' '));
    // These letters stand for ordinary, weak and indirect functions.
    symbols.filter(|(_, kind)| kind.starts_with(['T', 'W', 'i'])).map(|(name, _)| name.to_owned()).collect()
}
