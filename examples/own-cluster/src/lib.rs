//! A box office: a typed server that sells numbered tickets, each number once.
//!
//! The [`Office`] forgets its sales when its node ends. The [`seller`] and the [`ledger`] together survive crashes and
//! partitions.
//!
//! This is what the crate ships. It does not depend on the test harness.

pub mod ledger;
mod mistake;
pub mod seller;

use regatta::{Context, ExitReason, Next, ReplyTo, Server};
use serde::{Deserialize, Serialize};

/// Sells tickets.
#[derive(Debug, Default)]
pub struct Office {
    sold: u64,
}

/// An order of tickets. The reply is the number of the last one.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Order {
    /// How many.
    pub tickets: u64,
}

impl Server for Office {
    type Args = ();
    type Call = Order;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        println!("the office is open");
        Ok(Self::default())
    }

    async fn call(&mut self, order: Order, customer: ReplyTo<Self>, _: &mut Context) -> Next {
        self.sold += order.tickets;
        customer.reply(self.sold);
        Next::Continue
    }
}
