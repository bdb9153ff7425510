//! Accounts that use each kind of handler.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use regatta::ClusterNode;
use regatta_entities::store::Simulated;
use regatta_entities::typed::{
    Answer, AskError, Client, Context, Durable, Failure, Handle, Never, OnEffect, OnMessage, OnReply,
    OnTimer, Service, Stop, View, handlers,
};
use regatta_entities::{Effect, EffectError};
use serde::{Deserialize, Serialize};

use crate::entities::world::LONG;

pub(super) fn service() -> Service {
    let print = async |Statement(cents), _| Ok::<_, Infallible>(format!("{cents} cents"));
    Service::new().entity::<Account>().effect(print).settings(|all| all.shards(2))
}

pub(super) async fn open(node: &ClusterNode, store: &Arc<Simulated>, outages: &Outages) -> Client {
    let outages = outages.clone();
    let service = service().settings_of::<Account>(|accounts| accounts.extension(outages));
    service.host(node, store.clone()).await.expect("the node hosts").with_timeout(LONG)
}

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Account {
    pub(super) cents: i64,
    pub(super) notes: Vec<String>,
}

/// How many more bookings and gifts fail.
#[derive(Default, Clone)]
pub(super) struct Outages(pub(super) Arc<AtomicU32>);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Change {
    Booked(i64),
    #[serde(skip_deserializing)]
    Unreadable,
}

impl Durable for Account {
    const KIND: &str = "account";
    type Event = Change;
}

handlers! {
    Account {
        views { Show = "show" }
        calls { Book = "book", Collect = "collect", Compare = "compare", Garble = "garble" }
        asks { Withdraw = "withdraw" }
        messages { Gift = "gift" }
        replies { Account: Withdraw }
        effects { Statement }
        timers { Remind = "remind" }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Show;

impl View<Show> for Account {
    type Reply = Self;

    fn view(&self, _: Show) -> Self {
        self.clone()
    }
}

/// Does all that a handler can do before it looks whether it may.
#[derive(Serialize, Deserialize)]
pub(super) struct Book(pub(super) i64);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Overdrawn {
    pub(super) by: i64,
}

pub(super) const REMIND_AFTER: Duration = Duration::from_millis(200);

impl Handle<Book> for Account {
    type Reply = i64;
    type Error = Overdrawn;

    async fn handle(
        &mut self,
        Book(cents): Book,
        ctx: &mut Context<'_, Self>,
    ) -> Result<i64, Stop<Overdrawn>> {
        self.cents += cents;
        ctx.emit(Change::Booked(cents));
        ctx.send(Self::at("auditor"), Gift(cents));
        ctx.effect(Statement(self.cents));
        ctx.set_timer(REMIND_AFTER, Remind(cents));

        check_outages(ctx).map_err(Stop::failed)?;
        if self.cents < 0 { Err(Overdrawn { by: -self.cents }.into()) } else { Ok(self.cents) }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Collect {
    pub(super) from: String,
    pub(super) cents: i64,
}

impl Handle<Collect> for Account {
    type Reply = String;
    type Error = Never;

    async fn handle(&mut self, collect: Collect, ctx: &mut Context<'_, Self>) -> Result<String, Stop<Never>> {
        ctx.ask(Self::at(&collect.from), Withdraw(collect.cents));
        Ok(ctx.new_id())
    }
}

/// By how much this account has more than that.
#[derive(Serialize, Deserialize)]
pub(super) struct Compare(pub(super) String);

impl Handle<Compare> for Account {
    type Reply = i64;
    type Error = Never;

    async fn handle(
        &mut self,
        Compare(other): Compare,
        ctx: &mut Context<'_, Self>,
    ) -> Result<i64, Stop<Never>> {
        let other = ctx.view(Self::at(&other), Show).await.map_err(Stop::failed)?;
        Ok(self.cents - other.cents)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Garble;

impl Handle<Garble> for Account {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, _: Garble, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        ctx.emit(Change::Unreadable);
        Ok(())
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Withdraw(pub(super) i64);

impl Handle<Withdraw> for Account {
    type Reply = ();
    type Error = Overdrawn;

    async fn handle(
        &mut self,
        Withdraw(cents): Withdraw,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Stop<Overdrawn>> {
        self.cents -= cents;
        self.notes.push(format!("paid to {}", ctx.sender::<Self>().unwrap_or_default()));
        check_outages(ctx).map_err(Stop::failed)?;
        if self.cents < 0 { Err(Overdrawn { by: -self.cents }.into()) } else { Ok(()) }
    }
}

impl OnReply<Self, Withdraw> for Account {
    async fn on_reply(
        &mut self,
        answer: Answer<Self, Withdraw>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        match answer.result {
            Ok(()) => self.cents += answer.request.0,
            Err(AskError::Rejected(Overdrawn { by })) => {
                self.notes.push(format!("{} lacks {by}", answer.key));
            }
            Err(AskError::Cancelled) => self.notes.push("cancelled".to_owned()),
        }
        Ok(())
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Gift(pub(super) i64);

impl OnMessage<Gift> for Account {
    async fn on_message(&mut self, Gift(cents): Gift, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.cents += cents;
        Ok(())
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Statement(pub(super) i64);

impl Effect for Statement {
    const NAME: &str = "statement";
    type Output = String;
}

impl OnEffect<Statement> for Account {
    async fn on_effect(
        &mut self,
        _: Statement,
        result: Result<String, EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.notes.push(result?);
        Ok(())
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Remind(pub(super) i64);

impl OnTimer<Remind> for Account {
    async fn on_timer(&mut self, Remind(cents): Remind, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.notes.push(format!("reminded of {cents}"));
        Ok(())
    }
}

fn check_outages(ctx: &Context<'_, Account>) -> Result<(), &'static str> {
    let take_one =
        |Outages(left): &Outages| left.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1)).is_ok();
    if ctx.extension().is_some_and(take_one) { Err("the rates are away") } else { Ok(()) }
}
