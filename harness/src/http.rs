//! A small HTTP/1.1 client for the clients and audits of a scenario. It is built on hyper, and each of its errors says
//! whether the request may have taken effect.
//!
//! A [`Request`] opens a connection for itself, unless a [`Pool`] sends it. There is neither TLS nor a timeout. Any other client for tokio works in a scenario too.
//!
//! ```
//! use regatta_harness::behaviour::Failure;
//! use regatta_harness::http::Request;
//!
//! async fn deposit(node: std::net::SocketAddr, id: u64) -> Result<u64, Failure> {
//!     let request = Request::new("POST", "/wallets/ann").header("Idempotency-Key", id).json(&5);
//!     let response = request.send(node).await?;
//!     match response.status() {
//!         200 => response.json().await,
//!         503 => Err(Failure::NoEffect(response.text().await?)),
//!         _ => Err(Failure::Unknown(response.text().await?)),
//!     }
//! }
//! ```

#[doc(inline)]
pub use regatta_node::http::{Answer, Event, Events, Pool, Request, Response};
