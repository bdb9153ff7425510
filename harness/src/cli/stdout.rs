//! Reserves the standard output for another program that reads it.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;

use rustix::stdio::dup2_stdout;

/// While this exists, what the processes of a scenario print goes to the standard error.
pub(super) struct Reserved(File);

impl Reserved {
    pub(super) fn new() -> io::Result<Self> {
        let reserved = Self(duplicate()?);
        dup2_stdout(io::stderr())?;
        Ok(reserved)
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        // A line without an end is still in the buffer.
        let _closed = io::stdout().flush();
        let _closed = dup2_stdout(&self.0);
    }
}

/// The standard output as it is now, which a later reservation does not affect.
pub(super) fn duplicate() -> io::Result<File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}
