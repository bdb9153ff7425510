//! What one customer is about to buy. The key is the customer's name.

use std::time::Duration;

use regatta_entities::typed::{
    Context, Durable, Failure, Handle, Never, OnTimer, Stop, View, handlers,
};
use serde::{Deserialize, Serialize};

use crate::name::Name;
use crate::order::{Order, Place};

/// Each change stores the whole state, so a state must have a bound.
pub const ITEMS_MAX: usize = 20;
/// A cart that is left alone for a week is emptied, and then takes no room in the store.
const KEPT_FOR: Duration = Duration::from_secs(7 * 24 * 60 * 60);

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Cart {
    items: Vec<Name>,
}

impl Durable for Cart {
    const KIND: &str = "cart";
    /// Change the fields in two releases, so that you can roll each back. The first adds the field
    /// with `#[serde(default)]`, raises this number, and keeps storing the previous version:
    ///
    /// ```text
    /// fn to_previous_version(&self) -> Option<impl Serialize> {
    ///     (self.coupons == 0).then_some(self)
    /// }
    /// ```
    ///
    /// The second uses the field, and removes that method. See `docs/VERSIONS.md` of Regatta.
    const VERSION: u32 = 1;
    type Event = Never;
}

// The names in quotes are stored and sent. So you can rename a type, but not these.
handlers! {
    Cart {
        views { ListItems = "list-items" }
        calls { Add = "add", Clear = "clear", Checkout = "checkout" }
        timers { Abandoned = "abandoned" }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ListItems;

impl View<ListItems> for Cart {
    type Reply = Vec<Name>;

    fn view(&self, _: ListItems) -> Vec<Name> {
        self.items.clone()
    }
}

/// Adds one piece of an item, and returns all items.
#[derive(Debug, Serialize, Deserialize)]
pub struct Add {
    pub item: Name,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("a cart holds at most {ITEMS_MAX} items")]
pub struct CartIsFull;

impl Handle<Add> for Cart {
    type Reply = Vec<Name>;
    type Error = CartIsFull;

    async fn handle(
        &mut self,
        add: Add,
        ctx: &mut Context<'_, Self>,
    ) -> Result<Vec<Name>, Stop<CartIsFull>> {
        if self.items.len() >= ITEMS_MAX {
            return Err(CartIsFull.into());
        }

        self.items.push(add.item);
        // This replaces the timer of the previous item.
        ctx.set_timer(KEPT_FOR, Abandoned);
        Ok(self.items.clone())
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Clear;

impl Handle<Clear> for Cart {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, _: Clear, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        ctx.delete(self);
        Ok(())
    }
}

/// Turns the cart into an order, which goes on by itself.
#[derive(Debug, Serialize, Deserialize)]
pub struct Checkout;

#[derive(Debug, Serialize, Deserialize)]
pub struct CheckedOut {
    /// The key of the order.
    pub order: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("the cart is empty")]
pub struct CartIsEmpty;

impl Handle<Checkout> for Cart {
    type Reply = CheckedOut;
    type Error = CartIsEmpty;

    async fn handle(
        &mut self,
        _: Checkout,
        ctx: &mut Context<'_, Self>,
    ) -> Result<CheckedOut, Stop<CartIsEmpty>> {
        if self.items.is_empty() {
            return Err(CartIsEmpty.into());
        }

        // One commit empties the cart and stores the message, so no crash comes between the two.
        let order = ctx.new_id();
        let place = Place {
            customer: ctx.key().to_owned(),
            items: self.items.clone(),
        };
        ctx.send(Order::at(&order), place);
        ctx.delete(self);
        Ok(CheckedOut { order })
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Abandoned;

impl OnTimer<Abandoned> for Cart {
    async fn on_timer(&mut self, _: Abandoned, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        ctx.delete(self);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use regatta_entities::typed::TestEntity;

    use super::*;

    fn add_tea() -> Add {
        let item = Name::new("tea").unwrap();
        Add { item }
    }

    #[tokio::test]
    async fn a_checkout_places_one_order() {
        let mut cart = TestEntity::<Cart>::new("alice");
        cart.call(add_tea()).await.unwrap();
        let checked_out = cart.call(Checkout).await.unwrap();

        let place = Place {
            customer: "alice".to_owned(),
            items: vec![add_tea().item],
        };
        assert_eq!(cart.take_sent::<Order, _>(), [(checked_out.order, place)]);

        let again = cart.call(Checkout).await;
        assert_eq!(again.unwrap_err(), Stop::Rejected(CartIsEmpty));
    }

    #[tokio::test]
    async fn a_cart_is_emptied_a_week_after_its_last_item() {
        let mut cart = TestEntity::<Cart>::new("alice");
        for _ in 0..2 {
            cart.call(add_tea()).await.unwrap();
            cart.advance(KEPT_FOR / 2).await.unwrap();
        }
        assert_eq!(cart.state().items.len(), 2);

        cart.advance(KEPT_FOR / 2).await.unwrap();
        assert_eq!(cart.state().items, []);
    }
}
