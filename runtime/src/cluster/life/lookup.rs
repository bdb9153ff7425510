//! Calls that may block for long and cannot be cancelled: the resolver, or a file on a mount that hangs.
//!
//! They do not run on tokio's blocking threads, which a program may have used up, and for which a runtime waits at its end.

use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use tokio::sync::{Mutex, oneshot};

/// Runs such calls one after another, each on a thread of its own. So one that never returns costs one thread.
#[derive(Debug, Clone, Default)]
pub(in crate::cluster) struct Lookup(Arc<Mutex<()>>);

impl Lookup {
    pub(in crate::cluster) async fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let turn = self.0.clone().lock_owned().await;
        let (done, result) = oneshot::channel();
        std::thread::Builder::new().name("regatta-lookup".to_owned()).spawn(move || {
            let _until_the_end = turn;
            // Fails if the caller has given up.
            drop(done.send(call()));
        })?;
        result.await.map_err(io::Error::other)?
    }
}

// The lock guards no data.
impl UnwindSafe for Lookup {}
impl RefUnwindSafe for Lookup {}
