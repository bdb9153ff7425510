//! Puts what a simulated node prints into its log, where each line has a node and a time.

use std::cell::RefCell;

use regatta_os::allocation::uncounted;

use super::panics::are_panics_quiet;
use crate::history::{Logs, PRINTED};

/// A longer line is logged in parts.
const LINE_BYTES_MAX: usize = 4096;

thread_local! {
    /// `eprintln!` writes each part of a line by itself.
    static BEGUN_LINE: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A node writes these bytes to the standard output or error. Returns whether the terminal is to get them too.
pub(super) fn log(bytes: &[u8]) -> bool {
    // A subscriber of the service's own might print the line, while the standard output is in use.
    if Logs::are_collected() && tracing::enabled!(target: PRINTED, tracing::Level::INFO) {
        let _thread_ends = BEGUN_LINE.try_with(|line| uncounted(|| add(&mut line.borrow_mut(), bytes)));
    }
    // The thousands of runs of a search would bury its report.
    !are_panics_quiet()
}

fn add(line: &mut Vec<u8>, bytes: &[u8]) {
    for byte in bytes {
        line.push(*byte);
        if *byte == b'\n' || line.len() == LINE_BYTES_MAX {
            tracing::info!(target: PRINTED, "{}", String::from_utf8_lossy(line).trim_end());
            line.clear();
        }
    }
}
