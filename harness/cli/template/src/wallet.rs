//! The coins of one customer. The key is the customer's name.

use std::num::NonZeroU32;

use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, View, handlers};
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Wallet {
    coins: u64,
}

impl Durable for Wallet {
    const KIND: &str = "wallet";
    type Event = Never;
}

handlers! {
    Wallet {
        views { CountCoins = "count-coins" }
        calls { Deposit = "deposit" }
        asks { Pay = "pay" }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct CountCoins;

impl View<CountCoins> for Wallet {
    type Reply = u64;

    fn view(&self, _: CountCoins) -> u64 {
        self.coins
    }
}

/// Adds coins, and returns how many there are then.
#[derive(Debug, Serialize, Deserialize)]
pub struct Deposit {
    pub coins: NonZeroU32,
}

impl Handle<Deposit> for Wallet {
    type Reply = u64;
    type Error = Never;

    async fn handle(
        &mut self,
        deposit: Deposit,
        _: &mut Context<'_, Self>,
    ) -> Result<u64, Stop<Never>> {
        self.coins += u64::from(deposit.coins.get());
        Ok(self.coins)
    }
}

/// Pays for an order.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Pay {
    pub coins: u64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct TooFewCoins;

impl Handle<Pay> for Wallet {
    type Reply = ();
    type Error = TooFewCoins;

    async fn handle(
        &mut self,
        pay: Pay,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Stop<TooFewCoins>> {
        self.coins = self.coins.checked_sub(pay.coins).ok_or(TooFewCoins)?;
        Ok(())
    }
}
