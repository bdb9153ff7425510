//! Customers who fill carts and check out, and the model that judges the answers they get.

use regatta_entities::typed::{Client, Durable, RequestError};
use regatta_harness::behaviour::{self, Failure, Random};
use serde::{Deserialize, Serialize};

use shop::cart::{self, Cart};
use shop::name::Name;

/// So few that their requests meet.
pub const CUSTOMERS: u32 = 8;
pub const ITEMS: u32 = 16;

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    List,
    Add(Name),
    Clear,
    Checkout,
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    Items(Vec<Name>),
    Done,
    Rejected,
}

/// What one cart would answer if nothing ever failed.
pub fn model(items: &mut Vec<Name>, action: &Action) -> Outcome {
    match action {
        Action::List => Outcome::Items(items.clone()),
        Action::Add(_) if items.len() == cart::ITEMS_MAX => Outcome::Rejected,
        Action::Add(item) => {
            items.push(item.clone());
            Outcome::Items(items.clone())
        }
        Action::Checkout if items.is_empty() => Outcome::Rejected,
        Action::Checkout | Action::Clear => {
            items.clear();
            Outcome::Done
        }
    }
}

/// A customer, and what they do next.
pub fn draw(random: &mut Random) -> (String, Action) {
    let action = match random.below(10) {
        0 => Action::Clear,
        1..3 => Action::Checkout,
        3..6 => Action::List,
        _ => Action::Add(item(random.below(ITEMS.into()))),
    };
    (customer(random.below(CUSTOMERS.into())), action)
}

/// Does an action on the real cart.
pub async fn perform(
    process: behaviour::Client,
    (customer, action): (String, Action),
) -> Result<Outcome, Failure> {
    let client = Client::new(process.context.runtime());
    let cart = Cart::at(&customer);
    match action {
        Action::List => outcome(client.call(cart, cart::ListItems).await, Outcome::Items),
        Action::Add(item) => outcome(client.call(cart, cart::Add { item }).await, Outcome::Items),
        Action::Clear => outcome(client.call(cart, cart::Clear).await, |()| Outcome::Done),
        Action::Checkout => {
            let result = client.call(cart, cart::Checkout).await;
            // From this answer on, the check `finished` demands that the order comes to an end.
            if let Ok(checked_out) = &result {
                process.setup.begun(format!("order {}", checked_out.order));
            }
            outcome(result, |_| Outcome::Done)
        }
    }
}

/// The checker must know whether a call without an answer may have taken effect.
fn outcome<T, E>(
    result: Result<T, RequestError<E>>,
    of_reply: fn(T) -> Outcome,
) -> Result<Outcome, Failure> {
    match result {
        Ok(reply) => Ok(of_reply(reply)),
        Err(RequestError::Rejected(_)) => Ok(Outcome::Rejected),
        Err(RequestError::NotDone(error) | RequestError::Unknown(error)) => {
            Err(Failure::new(error.may_have_happened(), &error))
        }
    }
}

pub fn customer(number: u64) -> String {
    format!("customer {number}")
}

pub fn item(number: u64) -> Name {
    Name::new(format!("item {number}")).expect("the name is valid")
}
