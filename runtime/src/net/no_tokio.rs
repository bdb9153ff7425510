//! Turns a tokio runtime that lacks I/O or time into an error.
//!
//! Tokio has no way to ask for either. It panics at the first use, so that use is made early and the panic is caught.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use thiserror::Error;
use tokio::runtime::Handle;

/// There is no tokio runtime, or it lacks what is needed.
#[derive(Debug, Error)]
#[error("this must be called inside a tokio runtime with I/O and time enabled")]
pub(crate) struct NoTokio;

impl NoTokio {
    /// Calls `create`, which makes a timer or registers a socket.
    pub(crate) fn catch<T>(create: impl FnOnce() -> T) -> Result<T, Self> {
        Handle::try_current().map_err(|_| Self)?;
        catch_unwind(AssertUnwindSafe(create)).map_err(|_| Self)
    }

    /// Whether an I/O error is this one.
    pub(crate) fn caused(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<Self>())
    }
}

impl From<NoTokio> for io::Error {
    fn from(error: NoTokio) -> Self {
        Self::new(io::ErrorKind::Unsupported, error)
    }
}
