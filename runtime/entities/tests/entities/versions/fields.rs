//! A release that has skipped a step loses no value: what it does not know is refused, and waits for a build that does.

use std::time::Duration;

use regatta::server::{Discarded, Message};
use regatta_entities::typed::Service;
use regatta_entities::{
    Effect, EffectAttempt, Entities, Entity, EntityContext, QueryError, Start, StoredReply,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Deployment;
use super::accounts::{Sums, original, using};
use crate::entities::world::{ask, run, until};

/// The state `T` in this version. A request counts itself, and may replace the state. The reply is the state after that.
#[derive(Default, Serialize, Deserialize)]
struct Card<T, const VERSION: u32> {
    requests: u32,
    terms: T,
}

impl<T: Message + Default, const VERSION: u32> Entity for Card<T, VERSION> {
    const KIND: &'static str = "card";
    const VERSION: u32 = VERSION;
    type Call = Option<T>;
    type Reply = Value;

    async fn call(&mut self, terms: Option<T>, _: &mut EntityContext<'_>) -> Value {
        self.requests += 1;
        if let Some(terms) = terms {
            self.terms = terms;
        }
        json!(self)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Limit {
    limit: Option<u32>,
}

#[derive(Default, Serialize, Deserialize)]
struct Renamed {
    daily_limit: Option<u32>,
}

#[derive(Default, Serialize, Deserialize)]
struct Aliased {
    #[serde(alias = "limit")]
    daily_limit: Option<u32>,
}

#[derive(Default, Serialize, Deserialize)]
struct Unlimited {
    #[serde(rename = "limit", default, skip_serializing)]
    _limit: Discarded,
}

async fn deploy<E: Entity>(deployment: &mut Deployment) -> Entities<E> {
    deployment.deploy(Service::new().entity::<E>()).await.kind()
}

/// The state is refused with the name of its field, by a call and by a scan.
async fn assert_limit_is_refused<const VERSION: u32>(deployment: &mut Deployment) {
    let cause = "the card `ann` cannot read its state of version 1: in `terms`: unknown field `limit`";
    let cards = deploy::<Card<Renamed, VERSION>>(deployment).await;
    let error = cards.call("ann", None).await.expect_err("the limit would be lost");
    assert!(error.to_string().starts_with(cause) && !error.may_have_happened(), "{error}");
    assert_eq!(deployment.node().runtime().stats().refused_typed, 1);

    let errors = unreadable(&cards).await.expect("a scan");
    assert!(matches!(&errors[..], [error] if error.to_string().starts_with(cause)), "{errors:?}");
}

async fn unreadable<E: Entity>(kind: &Entities<E>) -> Result<Vec<QueryError>, QueryError> {
    let mut errors = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = kind.scan(&after, 1_000).await?;
        errors.extend(page.entities.into_iter().filter_map(|(_, state)| state.err()));
        next = page.next;
    }
    Ok(errors)
}

#[test]
fn a_state_with_a_value_in_an_unknown_field_is_refused_and_kept_in_any_version() {
    run(async {
        let mut deployment = Deployment::new();
        let cards = deploy::<Card<Limit, 1>>(&mut deployment).await;
        cards.call("ann", Some(Limit { limit: Some(500) })).await.expect("a reply");
        cards.call("bob", None).await.expect("a reply");

        assert_limit_is_refused::<1>(&mut deployment).await;
        assert_limit_is_refused::<2>(&mut deployment).await;

        let cards = deploy::<Card<Aliased, 2>>(&mut deployment).await;
        assert_eq!(
            cards.call("ann", None).await,
            Ok(json!({ "requests": 2, "terms": { "daily_limit": 500 } }))
        );
    });
}

#[test]
fn a_state_loses_a_field_that_its_type_discards() {
    run(async {
        let mut deployment = Deployment::new();
        let cards = deploy::<Card<Limit, 1>>(&mut deployment).await;
        cards.call("ann", Some(Limit { limit: Some(500) })).await.expect("a reply");

        let cards = deploy::<Card<Unlimited, 1>>(&mut deployment).await;
        assert_eq!(cards.call("ann", None).await, Ok(json!({ "requests": 2, "terms": {} })));

        let cards = deploy::<Card<Limit, 1>>(&mut deployment).await;
        assert_eq!(cards.call("ann", None).await, Ok(json!({ "requests": 3, "terms": { "limit": null } })));
    });
}

#[test]
fn a_request_with_an_unknown_field_has_no_effect_and_its_id_stays_unused() {
    run(async {
        let mut deployment = Deployment::new();
        let client = deployment.deploy(Service::new().entity::<Card<Renamed, 1>>()).await;
        let request = || Some(Limit { limit: Some(500) });
        let error =
            client.kind::<Card<Limit, 1>>().call_once("ann", "id", request()).await.expect_err("a refusal");
        assert!(error.to_string().contains("cannot read the request: unknown field `limit`"), "{error}");
        assert!(!error.may_have_happened());

        let cards = deploy::<Card<Limit, 1>>(&mut deployment).await;
        let state = json!({ "requests": 1, "terms": { "limit": 500 } });
        assert_eq!(cards.call_once("ann", "id", request()).await, Ok(state));
    });
}

#[test]
fn a_reply_and_an_event_may_have_unknown_fields() {
    run(async {
        let mut deployment = Deployment::new();
        let client = deployment.deploy(using::service()).await;
        let sums = Sums { cents: 7, tips: 2 };
        using::pay(&client, "ann", "bob", sums).await.expect("a reply");

        let mut feed = client.kind::<original::Account>().feed(Start::Oldest).await.expect("a feed");
        assert_eq!(json!(feed.next().await.expect("an event").event), json!({ "cents": 7 }));

        let client = deployment.deploy(Service::new().entity::<Card<Limit, 1>>()).await;
        assert_eq!(client.kind::<Counted>().call("ann", None).await, Ok(Counted { requests: 1 }));
    });
}

/// A caller that knows a part of the reply.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Counted {
    requests: u32,
}

impl Entity for Counted {
    const KIND: &'static str = "card";
    type Call = Option<()>;
    type Reply = Self;

    async fn call(&mut self, _: Option<()>, _: &mut EntityContext<'_>) -> Self {
        unreachable!("no node hosts this type")
    }
}

/// Sends work with a limit to itself, reads it as a `T`, and keeps what it has read.
#[derive(Default, Serialize, Deserialize)]
struct Clerk<T>(Vec<T>);

#[derive(Serialize, Deserialize)]
enum Job<T> {
    Begin,
    Keep(T),
    Show,
}

#[derive(Serialize, Deserialize)]
struct Notify<T>(T);

impl<T: Message> Effect for Notify<T> {
    const NAME: &'static str = "notify";
    type Output = ();
}

impl<T: Message + Default> Entity for Clerk<T> {
    const KIND: &'static str = "clerk";
    type Call = Job<T>;
    type Reply = Value;

    async fn call(&mut self, job: Job<T>, ctx: &mut EntityContext<'_>) -> Value {
        let limit = || Limit { limit: Some(500) };
        match job {
            Job::Begin => {
                ctx.send::<Clerk<Limit>>("message", Job::Keep(limit()));
                ctx.set_timer_with("timer", Duration::ZERO, limit());
                ctx.effect(Notify(limit()));
            }
            Job::Keep(work) => self.0.push(work),
            Job::Show => {}
        }
        json!(self)
    }

    async fn timer(&mut self, _: &str, ctx: &mut EntityContext<'_>) {
        self.0.extend(ctx.timer_data());
    }

    async fn reply(&mut self, reply: &StoredReply, _: &mut EntityContext<'_>) {
        self.0.extend(reply.of_effect().map(|(Notify(work), _)| work));
    }
}

fn clerks<T: Message + Default>() -> Service {
    let notify = async |_: Notify<T>, _: EffectAttempt| Ok::<_, String>(());
    Service::new().settings_of::<Clerk<T>>(|it| it.message_attempts(1)).effect(notify)
}

#[test]
fn a_message_a_timer_and_an_effect_with_an_unknown_field_wait_for_a_build_that_knows_it() {
    run(async {
        let mut deployment = Deployment::new();
        let old = deployment.deploy(clerks::<Renamed>()).await.kind::<Clerk<Renamed>>();
        old.call("own", Job::Begin).await.expect("a reply");

        let refusals =
            async |command| ask(deployment.node(), command).await.matches("unknown field `limit`").count();
        until(async || refusals("entity parked clerk").await == 1).await;
        until(async || refusals("entity waiting clerk/own").await >= 2).await;
        assert_eq!(old.call("own", Job::Show).await, Ok(json!([])));

        let new = deployment.deploy(clerks::<Limit>()).await.kind::<Clerk<Limit>>();
        // The timer would fire again only after a minute.
        ask(deployment.node(), "entity retry clerk/own --now").await;
        let limit = json!({ "limit": 500 });
        until(async || new.call("message", Job::Show).await == Ok(json!([limit]))).await;
        until(async || new.call("own", Job::Show).await == Ok(json!([limit, limit]))).await;
    });
}
