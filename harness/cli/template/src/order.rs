//! One order, from the checkout to its receipt. The key is an id that the cart has drawn.
//!
//! ```text
//! Reserving ──► Paying ──► Paid
//!     │            │
//!     ▼            ▼
//!  SoldOut      Declined      (both put back what was reserved)
//! ```
//!
//! Each step is one commit, with the request that leads to the next. So an order goes on after a
//! crash, and needs no code that retries or detects duplicates. If an operator cancels that
//! request, the order is `Cancelled`, and puts its items back too.
//!
//! Orders are the books, so they stay, as wallets and stock do. An idle entity takes only a row
//! of the store. `entity erase order/ID` in `regatta attach` removes one. Erase only a finished
//! order for which `entity waiting` shows nothing: an erasure also drops what the order has
//! reserved, its waiting `PutBack` messages and its receipt.

use std::time::UNIX_EPOCH;

use regatta_entities::typed::{
    Answer, AskError, Context, Durable, Failure, OnEffect, OnMessage, OnReply, View, handlers,
};
use regatta_entities::{Effect, EffectError};
use serde::{Deserialize, Serialize};

use crate::name::Name;
use crate::stock::{PutBack, SoldOut, Stock, Take};
use crate::wallet::{Pay, TooFewCoins, Wallet};

/// The coins that each item costs.
pub const PRICE: u64 = 3;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Order {
    /// `None` until the order is placed: every key has an entity, which starts as the default.
    pub details: Option<Details>,
    /// How many of the items, from the first on, were taken from their stock.
    reserved: usize,
}

/// What a customer sees of an order. The state, the events and the list all store it.
///
/// So add a field or a `Status` in two releases, as `Cart::VERSION` explains. The first raises the
/// `VERSION` of `Order` and of `OrderList`, and only the second sets the field or the status.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Details {
    pub customer: String,
    pub items: Vec<Name>,
    /// The price at the time of the order.
    pub coins: u64,
    /// In milliseconds since 1970.
    pub placed_ms: i64,
    pub status: Status,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    Reserving,
    Paying,
    Paid,
    SoldOut,
    Declined,
    /// An operator has cancelled the request that the order waited for, or has erased its stock
    /// or its wallet.
    Cancelled,
}

impl Durable for Order {
    const KIND: &str = "order";
    const VERSION: u32 = 1;
    /// Each event has all details, so a reader can simply replace what it has.
    type Event = Details;
}

handlers! {
    Order {
        views { ShowDetails = "show-details" }
        messages { Place = "place" }
        replies { Stock: Take, Wallet: Pay }
        effects { Receipt }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ShowDetails;

impl View<ShowDetails> for Order {
    type Reply = Option<Details>;

    fn view(&self, _: ShowDetails) -> Option<Details> {
        self.details.clone()
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Place {
    /// The key of the cart, which is also that of the wallet.
    pub customer: String,
    pub items: Vec<Name>,
}

impl OnMessage<Place> for Order {
    async fn on_message(
        &mut self,
        place: Place,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        // The ids that carts draw are unique. With order numbers of your own, this can happen.
        if self.details.is_some() {
            return Err(Failure::new("the order is placed already"));
        }

        let placed = ctx.now().duration_since(UNIX_EPOCH)?;
        let details = Details {
            coins: PRICE * place.items.len() as u64,
            customer: place.customer,
            items: place.items,
            placed_ms: placed.as_millis().try_into()?,
            status: Status::Reserving,
        };
        ctx.emit(details.clone());
        self.details = Some(details);
        self.reserve_or_pay(ctx)
    }
}

impl OnReply<Stock, Take> for Order {
    async fn on_reply(
        &mut self,
        answer: Answer<Stock, Take>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        match answer.result {
            Ok(()) => {
                self.reserved += 1;
                self.reserve_or_pay(ctx)
            }
            Err(AskError::Rejected(SoldOut)) => self.give_up(Status::SoldOut, ctx),
            Err(AskError::Cancelled) => self.give_up(Status::Cancelled, ctx),
        }
    }
}

impl OnReply<Wallet, Pay> for Order {
    async fn on_reply(
        &mut self,
        answer: Answer<Wallet, Pay>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        match answer.result {
            Ok(()) => {
                ctx.effect(Receipt {
                    customer: answer.key,
                    coins: answer.request.coins,
                });
                self.change_status(Status::Paid, ctx)
            }
            Err(AskError::Rejected(TooFewCoins)) => self.give_up(Status::Declined, ctx),
            Err(AskError::Cancelled) => self.give_up(Status::Cancelled, ctx),
        }
    }
}

/// A mail to the customer. It runs after the commit, and is tried again for up to a day.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Receipt {
    pub customer: String,
    pub coins: u64,
}

impl Effect for Receipt {
    const NAME: &str = "receipt";
    type Output = ();
}

impl OnEffect<Receipt> for Order {
    async fn on_effect(
        &mut self,
        _: Receipt,
        result: Result<(), EffectError>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        // After a day of attempts, the effect is given up. The order stays paid.
        if let Err(error) = result {
            tracing::warn!(order = ctx.key(), %error, "a customer may lack a receipt");
        }
        Ok(())
    }
}

impl Order {
    /// Whether its status is final.
    pub fn has_ended(&self) -> bool {
        let status = self.details.as_ref().map(|details| details.status);
        !matches!(status, None | Some(Status::Reserving | Status::Paying))
    }

    /// Asks for one item at a time. So only one answer is ever due, and `reserved` is exact.
    fn reserve_or_pay(&mut self, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        let details = self.details.as_ref().ok_or(WasDeleted)?;
        if let Some(item) = details.items.get(self.reserved) {
            ctx.ask(Stock::at(item.as_str()), Take);
            return Ok(());
        }

        let coins = details.coins;
        ctx.ask(Wallet::at(&details.customer), Pay { coins });
        self.change_status(Status::Paying, ctx)
    }

    fn give_up(&mut self, status: Status, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        let details = self.details.as_ref().ok_or(WasDeleted)?;
        for item in &details.items[..self.reserved] {
            ctx.send(Stock::at(item.as_str()), PutBack);
        }
        self.reserved = 0;
        self.change_status(status, ctx)
    }

    fn change_status(
        &mut self,
        status: Status,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        let details = self.details.as_mut().ok_or(WasDeleted)?;
        details.status = status;
        ctx.emit(details.clone());
        Ok(())
    }
}

/// The handler fails, so that the answer stays in the store and an operator is told of it.
#[derive(Debug, thiserror::Error)]
#[error("the order was deleted while it waited for an answer")]
struct WasDeleted;

#[cfg(test)]
mod tests {
    use regatta_entities::typed::TestEntity;

    use super::*;
    use crate::cart::Cart;

    /// An order of these items, of which the first is reserved.
    async fn order_of(items: &[&str]) -> TestEntity<Order> {
        let place = Place {
            customer: "alice".to_owned(),
            items: items.iter().map(|item| Name::new(*item).unwrap()).collect(),
        };
        let mut order = TestEntity::<Order>::new("1");
        order.receive(Cart::at("alice"), place).await.unwrap();
        order.answer::<Stock, Take>(Ok(())).await.unwrap();
        order
    }

    #[tokio::test]
    async fn an_order_that_sells_out_returns_what_it_has_reserved() {
        let mut order = order_of(&["tea", "milk"]).await;
        let sold_out = Err(AskError::Rejected(SoldOut));
        order.answer::<Stock, Take>(sold_out).await.unwrap();

        assert_eq!(order.take_sent::<Stock, _>(), [("tea".to_owned(), PutBack)]);
        assert_eq!(order.asks::<Wallet, Pay>(), []);
    }

    #[tokio::test]
    async fn a_paid_order_gets_a_receipt() {
        let mut order = order_of(&["tea"]).await;
        order.answer::<Wallet, Pay>(Ok(())).await.unwrap();

        let receipt = Receipt {
            customer: "alice".to_owned(),
            coins: PRICE,
        };
        assert_eq!(order.effects::<Receipt>(), [receipt]);
    }

    #[tokio::test]
    async fn a_declined_order_puts_its_items_back() {
        let mut order = order_of(&["tea"]).await;
        let declined = Err(AskError::Rejected(TooFewCoins));
        order.answer::<Wallet, Pay>(declined).await.unwrap();

        assert_eq!(order.take_sent::<Stock, _>(), [("tea".to_owned(), PutBack)]);
        assert_eq!(order.take_events().pop().unwrap().status, Status::Declined);
        assert_eq!(order.effects::<Receipt>(), []);
    }
}
