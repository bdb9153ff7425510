//! What one client keeps from an operation to the next.

use std::any::{Any, TypeId};
use std::fmt;
use std::sync::Arc;

use litemap::LiteMap;
use parking_lot::Mutex;

/// The values that a [client](super::Behaviours::add_client) keeps between its operations, at most one of each type.
///
/// Each client process has its own state. The state starts empty, and is dropped when the process or its node ends. A client
/// whose node has restarted therefore starts without any values.
///
/// To keep a connection, [`take`](Self::take) it when the operation begins, and [`put`](Self::put) it back once the whole answer
/// has been read. An operation that fails or times out in between drops the connection, so the next operation cannot mistake
/// a late answer for its own.
///
/// ```
/// use regatta_harness::behaviour::Behaviours;
/// use tokio::io::{AsyncReadExt, AsyncWriteExt};
/// use tokio::net::TcpStream;
///
/// let mut behaviours = Behaviours::default();
/// behaviours.add_workload("caller", async |client, mut random| {
///     let mut stream = match client.state.take::<TcpStream>() {
///         Some(stream) => stream,
///         None => TcpStream::connect("server:7000").await?,
///     };
///     stream.write_u64(random.next_u64()).await?;
///     stream.read_u64().await?;
///
///     client.state.put(stream);
///     Ok(())
/// });
/// ```
pub struct ClientState(Arc<Mutex<LiteMap<TypeId, Box<dyn Any + Send>>>>);

impl ClientState {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    /// The same state, for one operation.
    pub(super) fn share(&self) -> Self {
        Self(self.0.clone())
    }

    /// Removes the value of this type, and returns it.
    #[must_use]
    pub fn take<T: Send + 'static>(&self) -> Option<T> {
        let value = self.0.lock().remove(&TypeId::of::<T>())?;
        Some(*value.downcast().expect("a value is stored under its own type"))
    }

    /// Keeps a value for later operations, in place of any value of the same type.
    pub fn put<T: Send + 'static>(&self, value: T) {
        self.0.lock().insert(TypeId::of::<T>(), Box::new(value));
    }

    /// Returns a clone of the value of this type, which `make` creates if there is none.
    ///
    /// The value stays, whatever happens to the operation. That suits a handle that looks after its own connections, such as
    /// a [`Pool`](crate::http::Pool) or a client of reqwest.
    pub fn get_or_insert_with<T: Clone + Send + 'static>(&self, make: impl FnOnce() -> T) -> T {
        let value = self.take().unwrap_or_else(make);
        self.put(value.clone());
        value
    }
}

impl fmt::Debug for ClientState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientState").finish_non_exhaustive()
    }
}
