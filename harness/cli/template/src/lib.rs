//! Carts: one entity for each customer.

pub mod web;

use regatta::topic::Topic;
use regatta_entities::{Entity, EntityContext};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub struct Cart {
    items: Vec<String>,
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Order {
    Show,
    Add(String),
    Clear,
}

impl Entity for Cart {
    const KIND: &'static str = "cart";
    type Call = Order;
    type Reply = Vec<String>;

    async fn call(&mut self, order: Order, ctx: &mut EntityContext<'_>) -> Vec<String> {
        match order {
            Order::Show => return self.items.clone(),
            Order::Add(item) => self.items.push(item),
            Order::Clear => self.items.clear(),
        }
        ctx.publish(&changes(), &(ctx.key().to_owned(), self.items.len()));
        self.items.clone()
    }
}

/// The customer and the number of items, after each change to any cart.
pub fn changes() -> Topic<(String, usize)> {
    Topic::new("cart-changes").expect("it is a name")
}
