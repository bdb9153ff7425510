//! A cart for each customer, which checks out against the stock of each item and the customer's wallet.

pub mod web;

use regatta_entities::{Effect, Emits, Entity, EntityContext, Projection, StoredReply, store::Sql};
use serde::{Deserialize, Serialize};

pub const PRICE: i64 = 3;

#[derive(Default, Serialize, Deserialize)]
pub struct Cart {
    items: Vec<String>,
    pub bought: Vec<String>,
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    Show,
    Add(String),
    Clear,
    Checkout,
}

impl Entity for Cart {
    const KIND: &'static str = "cart";
    type Call = Action;
    type Reply = Vec<String>;

    async fn call(&mut self, action: Action, ctx: &mut EntityContext<'_>) -> Vec<String> {
        match action {
            Action::Show => return self.items.clone(),
            Action::Add(item) => self.items.push(item),
            Action::Clear => self.items.clear(),
            Action::Checkout => {
                self.items.iter().for_each(|item| ctx.ask::<Stock>(item, (-1, item.clone())));
                ctx.emit::<Self>(Change::Ordered(std::mem::take(&mut self.items)));
            }
        }
        ctx.emit::<Self>(Change::Items(self.items.len()));
        self.items.clone()
    }

    async fn reply(&mut self, reply: &StoredReply, ctx: &mut EntityContext<'_>) {
        if let Some(((_, item), pieces_left)) = reply.of::<Stock>() {
            match pieces_left {
                Some(_) => ctx.ask::<Wallet>(ctx.key(), (-PRICE, item)),
                None => ctx.emit::<Self>(Change::SoldOut(item)),
            }
        } else if let Some(((_, item), coins_left)) = reply.of::<Wallet>() {
            if coins_left.is_some() {
                self.bought.push(item.clone());
                ctx.effect(Receipt(item.clone()));
                ctx.emit::<Self>(Change::Bought(item));
            } else {
                ctx.send::<Stock>(&item, (1, "put back".into()));
                ctx.emit::<Self>(Change::Declined(item));
            }
        }
    }
}

#[derive(Serialize, Deserialize)]
pub enum Change {
    Ordered(Vec<String>),
    Bought(String),
    SoldOut(String),
    Declined(String),
    #[serde(untagged)]
    Items(usize),
}

impl Emits for Cart {
    type Event = Change;
}

/// The pieces of an item, or the coins of a customer. A call adds an amount, unless that leaves less than zero.
#[derive(Default, Serialize, Deserialize)]
pub struct Account<const IS_STOCK: bool>(u64);
pub type Stock = Account<true>;
pub type Wallet = Account<false>;

impl<const IS_STOCK: bool> Entity for Account<IS_STOCK> {
    const KIND: &'static str = if IS_STOCK { "stock" } else { "wallet" };
    type Call = (i64, String);
    type Reply = Option<u64>;

    async fn call(&mut self, (amount, _purpose): Self::Call, _: &mut EntityContext<'_>) -> Option<u64> {
        self.0 = self.0.checked_add_signed(amount)?;
        Some(self.0)
    }
}

#[derive(Serialize, Deserialize)]
pub struct Receipt(pub String);

impl Effect for Receipt {
    const NAME: &'static str = "receipt";
    type Output = ();
}

pub struct Orders;

impl Projection for Orders {
    const NAME: &'static str = "orders";
    type Entity = Cart;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("DROP TABLE IF EXISTS orders"), Sql::new("CREATE TABLE orders (customer text, item text)")]
    }

    fn state(customer: &str, cart: Cart) -> Vec<Sql> {
        cart.bought.into_iter().flat_map(|item| Self::event(customer, Change::Bought(item))).collect()
    }

    fn event(customer: &str, change: Change) -> Vec<Sql> {
        let Change::Bought(item) = change else { return Vec::new() };
        vec![Sql::new("INSERT INTO orders VALUES ($1, $2)").bind(customer).bind(item)]
    }
}
