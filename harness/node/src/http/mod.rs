//! A small HTTP/1.1 client, whose errors say whether the request may have taken effect.

mod connection;
mod events;
mod pool;
mod request;
mod response;
mod server;
#[cfg(test)]
mod tests;

pub use events::{Event, Events};
pub use pool::{Answer, Pool};
pub(crate) use pool::{CLIENT_LIMITS, ON_HINDRANCE, OnHindrance};
pub use request::Request;
pub use response::Response;
