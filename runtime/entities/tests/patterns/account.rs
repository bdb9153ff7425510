//! An account, which knows only its own balance.

use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnMessage, Stop, View, handlers};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account {
    cents: i64,
    /// How far the balance may fall below zero. Every key has an entity, so `None` marks an account that is not open.
    overdraft: Option<u32>,
}

impl Durable for Account {
    const KIND: &str = "account";
    type Event = Never;
}

handlers! {
    Account {
        views { Balance = "balance" }
        calls { Open = "open" }
        asks { Debit = "debit", Credit = "credit" }
        messages { Refund = "refund" }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Balance;

impl View<Balance> for Account {
    type Reply = i64;

    fn view(&self, _: Balance) -> i64 {
        self.cents
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Open {
    pub(crate) overdraft: u32,
}

impl Handle<Open> for Account {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, open: Open, _: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        self.overdraft = Some(open.overdraft);
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Refusal {
    NoSuchAccount,
    TooLittleMoney,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Debit(pub(crate) u32);

impl Handle<Debit> for Account {
    type Reply = ();
    type Error = Refusal;

    async fn handle(&mut self, Debit(cents): Debit, _: &mut Context<'_, Self>) -> Result<(), Stop<Refusal>> {
        let overdraft = self.overdraft.ok_or(Refusal::NoSuchAccount)?;
        self.cents -= i64::from(cents);
        if self.cents < -i64::from(overdraft) { Err(Refusal::TooLittleMoney.into()) } else { Ok(()) }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Credit(pub(crate) u32);

impl Handle<Credit> for Account {
    type Reply = ();
    type Error = Refusal;

    async fn handle(&mut self, Credit(cents): Credit, _: &mut Context<'_, Self>) -> Result<(), Stop<Refusal>> {
        self.overdraft.ok_or(Refusal::NoSuchAccount)?;
        self.cents += i64::from(cents);
        Ok(())
    }
}

/// Takes a debit back. It is a message, so it cannot be refused.
#[derive(Serialize, Deserialize)]
pub(crate) struct Refund(pub(crate) u32);

impl OnMessage<Refund> for Account {
    async fn on_message(&mut self, Refund(cents): Refund, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.cents += i64::from(cents);
        Ok(())
    }
}
