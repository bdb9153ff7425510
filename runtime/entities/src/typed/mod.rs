//! Writing, hosting and calling entities. Each request has its own handler, reply and error, which the compiler checks.
//!
//! An entity is a [`Durable`] type. It implements one trait for each thing that it takes, and lists them in [`handlers!`]. A
//! [`Service`] hosts entities, a [`Client`] calls them, and a [`TestEntity`] runs one in a unit test.
//!
//! ```
//! use regatta_entities::typed::{Context, Durable, Handle, Never, Service, Stop, View, handlers};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Wallet {
//!     cents: i64,
//! }
//!
//! impl Durable for Wallet {
//!     const KIND: &str = "wallet";
//!     type Event = Never;
//! }
//!
//! handlers! {
//!     Wallet {
//!         views { Balance = "balance" }
//!         calls { Book = "book" }
//!     }
//! }
//!
//! #[derive(Serialize, Deserialize)]
//! struct Balance;
//!
//! impl View<Balance> for Wallet {
//!     type Reply = i64;
//!
//!     fn view(&self, _: Balance) -> i64 {
//!         self.cents
//!     }
//! }
//!
//! #[derive(Serialize, Deserialize)]
//! struct Book {
//!     cents: i64,
//! }
//!
//! #[derive(Debug, PartialEq, Serialize, Deserialize)]
//! struct Overdrawn;
//!
//! impl Handle<Book> for Wallet {
//!     type Reply = ();
//!     type Error = Overdrawn;
//!
//!     async fn handle(&mut self, book: Book, _: &mut Context<'_, Self>) -> Result<(), Stop<Overdrawn>> {
//!         self.cents = self.cents.saturating_add(book.cents);
//!         // An error undoes the handler.
//!         if self.cents < 0 { Err(Overdrawn.into()) } else { Ok(()) }
//!     }
//! }
//!
//! # use regatta::{ClusterNode, Identity, Limits, Runtime};
//! # use regatta_entities::{store::Sqlite, typed::RequestError};
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let store = Sqlite::open(folder.path().join("bank.db"))?;
//! # let limits = Limits { lease: std::time::Duration::from_millis(300), ..Limits::default() };
//! # let builder = ClusterNode::builder("london", Runtime::new(), &Identity::generate()?).limits(limits);
//! # let node = builder.expect_nodes(1).bind("127.0.0.1:0".parse()?)?;
//! let bank = Service::new().entity::<Wallet>().host(&node, store).await?;
//!
//! assert_eq!(bank.call(Wallet::at("ann"), Book { cents: 30 }).await, Ok(()));
//! assert_eq!(bank.call(Wallet::at("ann"), Book { cents: -50 }).await, Err(RequestError::Rejected(Overdrawn)));
//! assert_eq!(bank.call(Wallet::at("ann"), Balance).await, Ok(30));
//! # Ok(()) }
//! ```
//!
//! | To take | Implement | List it under | It comes from |
//! |---|---|---|---|
//! | a request that changes nothing | [`View`] | `views` | [`Client::call`], [`Context::view`] |
//! | a request of any caller | [`Handle`] | `calls` | [`Client::call`], [`Client::call_once`], [`Context::ask`] |
//! | a request that only entities may make | [`Handle`] | `asks` | [`Context::ask`] |
//! | a message of an entity, without a reply | [`OnMessage`] | `messages` | [`Context::send`] |
//! | the reply to its own `ask` | [`OnReply`] | `replies` | |
//! | the result of its effect | [`OnEffect`] | `effects` | [`Context::effect`] |
//! | a timer | [`OnTimer`] | `timers` | [`Context::set_timer`] |
//!
//! [`Stop`] says which errors are answers, and which are tried again.
//!
//! Feeds, scans, projections and erasures are reached through [`Client::kind`].

mod client;
mod service;
mod test_entity;

pub use client::{Client, IdempotencyKey};
pub use service::{AllKinds, Service};
pub use test_entity::TestEntity;

#[doc(inline)]
pub use crate::__handlers as handlers;
pub use crate::entity::{
    Accepts, Address, Answer, AskError, Awaits, Callable, CannotReject, Context, Durable, Earlier,
    EarlierForm, Failure, Handle, HasEarlierForm, Never, OnEffect, OnMessage, OnReply, OnTimer, RequestError,
    Runs, Schedules, Stop, StoredTimer, Upgraded, View, Viewable,
};

/// What [`handlers!`] expands to. It may change in any release.
#[doc(hidden)]
pub mod __private {
    // A program may have its own items with these names.
    pub use std::option::Option::{self, None, Some};
    pub use std::result::Result::{self, Err, Ok};

    pub use serde;

    pub use super::client::Repeatable;
    pub use crate::entity::{
        Handlers, StoredReply, answer, are_names, check_sender, ended, into_request, unlisted_reply,
    };
}
