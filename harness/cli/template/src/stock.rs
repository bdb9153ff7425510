//! The pieces of one item. The key is the item's name.

use std::num::NonZeroU32;

use regatta_entities::typed::{
    Context, Durable, Failure, Handle, Never, OnMessage, Stop, View, handlers,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Stock {
    pieces: u64,
}

impl Durable for Stock {
    const KIND: &str = "stock";
    type Event = Never;
}

handlers! {
    Stock {
        views { CountPieces = "count-pieces" }
        calls { Restock = "restock" }
        // Only entities can send these two. A client that tries does not compile.
        asks { Take = "take" }
        messages { PutBack = "put-back" }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct CountPieces;

impl View<CountPieces> for Stock {
    type Reply = u64;

    fn view(&self, _: CountPieces) -> u64 {
        self.pieces
    }
}

/// Adds pieces, and returns how many there are then.
#[derive(Debug, Serialize, Deserialize)]
pub struct Restock {
    pub pieces: NonZeroU32,
}

impl Handle<Restock> for Stock {
    type Reply = u64;
    type Error = Never;

    async fn handle(
        &mut self,
        restock: Restock,
        _: &mut Context<'_, Self>,
    ) -> Result<u64, Stop<Never>> {
        self.pieces += u64::from(restock.pieces.get());
        Ok(self.pieces)
    }
}

/// Takes one piece for an order.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Take;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SoldOut;

impl Handle<Take> for Stock {
    type Reply = ();
    type Error = SoldOut;

    async fn handle(&mut self, _: Take, _: &mut Context<'_, Self>) -> Result<(), Stop<SoldOut>> {
        self.pieces = self.pieces.checked_sub(1).ok_or(SoldOut)?;
        Ok(())
    }
}

/// Returns one piece of an order that has not come about.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct PutBack;

impl OnMessage<PutBack> for Stock {
    async fn on_message(&mut self, _: PutBack, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.pieces += 1;
        Ok(())
    }
}
