//! A small HTTP/1.1 client, whose errors say whether the request may have taken effect.

mod connection;
mod endpoint;
mod events;
mod hindrance;
mod pool;
mod request;
mod response;
mod server;
#[cfg(test)]
mod tests;
#[cfg(feature = "https")]
mod tls;

pub(crate) use connection::Outgoing;
pub(crate) use endpoint::Endpoint;
pub use events::{Event, Events};
pub(crate) use hindrance::{ClientLimit, Hindrance, ON_HINDRANCE, OnHindrance};
pub use pool::{Answer, Pool};
pub(crate) use pool::{BodyUse, Reply};
pub use request::Request;
pub(crate) use request::{encode_path, set_length};
pub(crate) use response::BODY_BYTES_MAX;
pub use response::Response;
