//! A saga with a result: money moves from one account to another, or back.

use axum::http::StatusCode;
use regatta_entities::http::Problem;
use regatta_entities::typed::{
    Answer, AskError, Client, Context, Durable, Failure, Handle, OnReply, Stop, handlers,
};
use serde::{Deserialize, Serialize};

use super::account::{Account, Credit, Debit, Refund, Refusal};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) terms: Terms,
    pub(crate) status: Status,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Terms {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) cents: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) enum Status {
    #[default]
    New,
    Debiting,
    Crediting,
    Done,
    Refused(Refusal),
    /// An operator has cancelled a step or erased an account, so a person must look at the transfer.
    InDoubt,
}

impl Durable for Transfer {
    const KIND: &str = "transfer";
    type Event = Self;
}

handlers! {
    Transfer {
        calls { Terms = "begin" }
        replies { Account: Debit, Account: Credit }
    }
}

impl Handle<Terms> for Transfer {
    type Reply = ();
    type Error = IdIsTaken;

    async fn handle(&mut self, terms: Terms, ctx: &mut Context<'_, Self>) -> Result<(), Stop<IdIsTaken>> {
        if self.status != Status::New {
            // A client that repeats its request starts no second transfer.
            return if terms == self.terms { Ok(()) } else { Err(IdIsTaken.into()) };
        }

        ctx.ask(Account::at(&terms.from), Debit(terms.cents));
        self.terms = terms;
        self.enter(Status::Debiting, ctx);
        Ok(())
    }
}

impl OnReply<Account, Debit> for Transfer {
    async fn on_reply(
        &mut self,
        answer: Answer<Account, Debit>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        match answer.result {
            Ok(()) => {
                ctx.ask(Account::at(&self.terms.to), Credit(self.terms.cents));
                self.enter(Status::Crediting, ctx);
            }
            Err(AskError::Rejected(refusal)) => self.enter(Status::Refused(refusal), ctx),
            Err(AskError::Cancelled) => self.enter(Status::InDoubt, ctx),
        }
        Ok(())
    }
}

impl OnReply<Account, Credit> for Transfer {
    async fn on_reply(
        &mut self,
        answer: Answer<Account, Credit>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        match answer.result {
            Ok(()) => self.enter(Status::Done, ctx),
            Err(AskError::Rejected(refusal)) => {
                ctx.send(Account::at(&self.terms.from), Refund(self.terms.cents));
                self.enter(Status::Refused(refusal), ctx);
            }
            Err(AskError::Cancelled) => self.enter(Status::InDoubt, ctx),
        }
        Ok(())
    }
}

impl Transfer {
    fn enter(&mut self, status: Status, ctx: &mut Context<'_, Self>) {
        self.status = status;
        ctx.emit(self.clone());
    }

    pub(crate) const fn has_ended(&self) -> bool {
        matches!(self.status, Status::Done | Status::Refused(_) | Status::InDoubt)
    }
}

pub(crate) async fn transfer(client: &Client, id: &str, terms: Terms) -> Result<Status, Problem> {
    client.call(Transfer::at(id), terms).await?;
    let ended = client.wait_until(Transfer::at(id), Transfer::has_ended).await?;
    Ok(ended.status)
}

#[derive(Serialize, Deserialize)]
pub(crate) struct IdIsTaken;

impl From<IdIsTaken> for Problem {
    fn from(_: IdIsTaken) -> Self {
        Self::new(StatusCode::CONFLICT, "another transfer has this id")
    }
}
