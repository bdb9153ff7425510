//! What an HTTP front needs, for [axum](https://docs.rs/axum). This needs the feature `axum`.
//!
//! - The errors of calls, queries and waits are responses: see [`Problem`].
//! - [`IdempotencyKey`](crate::typed::IdempotencyKey) is an extractor, so that a client can repeat its request.
//! - [`PreferWait`] is an extractor, so that a client can ask for the result of work that goes on after a call.
//! - [`EventStream`] sends a state and then its changes, as server-sent events.
//! - [`serve`] ends the requests when the node leaves.
//!
//! ```
//! # use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
//! # use serde::{Deserialize, Serialize};
//! # #[derive(Default, Serialize, Deserialize)] struct Counter { count: u64 }
//! # impl Durable for Counter { const KIND: &str = "counter"; type Event = u64; }
//! # handlers! { Counter { calls { Add = "add" } } }
//! # #[derive(Serialize, Deserialize)] struct Add;
//! # impl Handle<Add> for Counter {
//! #     type Reply = (); type Error = Never;
//! #     async fn handle(&mut self, _: Add, _: &mut Context<'_, Self>) -> Result<(), Stop<Never>> { Ok(()) }
//! # }
//! use axum::extract::{Path, State};
//! use axum::{Router, response::Response, routing::post};
//! use regatta_entities::http::{EventStream, serve};
//! use regatta_entities::typed::{Client, IdempotencyKey, RequestError};
//!
//! async fn add(State(client): State<Client>, Path(key): Path<String>, id: IdempotencyKey) -> Result<(), RequestError<Never>> {
//!     client.call_once(Counter::at(&key), id, Add).await
//! }
//!
//! async fn follow(State(client): State<Client>, Path(key): Path<String>, stream: EventStream) -> Response {
//!     stream.of_entity(client.kind::<Counter>(), key, |counter| counter.count)
//! }
//!
//! async fn run(node: regatta::ClusterNode, client: Client) -> std::io::Result<()> {
//!     let routes = Router::new().route("/counters/{key}", post(add).get(follow)).with_state(client);
//!     serve(tokio::net::TcpListener::bind("127.0.0.1:3000").await?, routes, &node).await
//! }
//! # fn main() {}
//! ```

mod events;
mod idempotency;
mod prefer;
mod problem;
mod serve;

pub use events::EventStream;
pub use prefer::PreferWait;
pub use problem::Problem;
pub use serve::serve;
