//! The functions through which a load makes its requests.

use std::fmt::Display;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use regatta_os::allocation::uncounted;

use super::behaviours::Behaviours;
use super::setup::Setup;

/// Makes one request. An error is the kind of its failure.
pub(crate) type MakeRequest =
    Box<dyn Fn(LoadRequest) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;
/// Sets up the client of a load.
pub(crate) type Connect = Arc<dyn Fn(&Setup) -> MakeRequest + Send + Sync>;

/// One request that a load asks its [function](Behaviours::add_request) to make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoadRequest {
    /// Its number, from 0. No other request of the load has it, also not in the warm-up or on another node.
    pub number: u64,
    /// The key that was drawn for it, from 0 up to the `keys.count` of the load. It follows from the load's id and the number.
    pub key: u64,
}

impl Behaviours {
    /// Adds a function for `request = "name"` in a `[[load]]`, or replaces the one with this name. So a load can use any client,
    /// such as one for gRPC or for entities.
    ///
    /// `connect` makes the client when the load starts, and gets the load's `args` in its [`Setup`]. `request` gets a clone of
    /// that client and makes one request. It runs as a task on the node that sends, as many times at once as the load asks for.
    ///
    /// A request that returns an error, panics or passes the load's `timeout` counts as lost. The text of the error is the *kind*
    /// of the failure, by which reports count, so leave keys and addresses out of it.
    ///
    /// ```
    /// use regatta_harness::behaviour::Behaviours;
    /// use regatta_harness::http::Request;
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add_request(
    ///     "look-up",
    ///     |setup| setup.hosts("web")[0].port(8080),
    ///     async |server, request| {
    ///         let look_up = Request::new("GET", format_args!("/users/{}", request.key));
    ///         match look_up.send(server).await.map(|response| response.status()) {
    ///             Ok(200 | 404) => Ok(()),
    ///             Ok(503) => Err("overloaded"),
    ///             Ok(_) => Err("another status"),
    ///             Err(_) => Err("no response"),
    ///         }
    ///     },
    /// );
    /// ```
    pub fn add_request<C, F, E>(
        &mut self,
        name: impl Into<String>,
        connect: impl Fn(&Setup) -> C + Send + Sync + 'static,
        request: impl Fn(C, LoadRequest) -> F + Send + Sync + 'static,
    ) where
        C: Clone + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        let request = Arc::new(request);
        let connect = move |setup: &Setup| -> MakeRequest {
            let client = connect(setup);
            let request = request.clone();
            Box::new(move |next| {
                let made = request(client.clone(), next);
                uncounted(|| async move { made.await.map_err(|kind| uncounted(|| kind.to_string())) }.boxed())
            })
        };
        self.requests.insert(name.into(), Arc::new(connect));
    }
}
