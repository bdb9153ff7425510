//! A release that has skipped a step loses no value: what it does not know is refused, and waits for a build that does.

use std::time::Duration;

use regatta::server::{Discarded, Message};
use regatta_entities::typed::{
    Callable, Context, Durable, Failure, Handle, Never, OnEffect, OnTimer, Runs, Schedules, Service, Stop,
    handlers,
};
use regatta_entities::{Effect, EffectAttempt, EffectError, Entities, QueryError, Start};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Deployment;
use super::accounts::{Sums, original, using};
use crate::entities::world::{ask, run, until};
use crate::kind::Kind;

/// The state `T` in this version. A request counts itself, and may replace the state. The reply is the state after that.
#[derive(Default, Serialize, Deserialize)]
struct Card<T, const VERSION: u32> {
    requests: u32,
    terms: T,
}

macro_rules! card {
    ($terms:ty, $version:literal) => {
        const _: () = {
            type Terms = Option<$terms>;

            impl Durable for Card<$terms, $version> {
                const KIND: &str = "card";
                const VERSION: u32 = $version;
                type Event = Never;
            }

            handlers! { Card<$terms, $version> { calls { Terms = "terms" } } }

            impl Handle<Terms> for Card<$terms, $version> {
                type Reply = Value;
                type Error = Never;

                async fn handle(
                    &mut self,
                    terms: Terms,
                    _: &mut Context<'_, Self>,
                ) -> Result<Value, Stop<Never>> {
                    self.requests += 1;
                    if let Some(terms) = terms {
                        self.terms = terms;
                    }
                    Ok(json!(self))
                }
            }
        };
    };
}

card!(Limit, 1);
card!(Renamed, 1);
card!(Renamed, 2);
card!(Aliased, 2);
card!(Unlimited, 1);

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

/// The state is refused with the name of its field, by a call and by a scan.
async fn assert_limit_is_refused<const VERSION: u32>(deployment: &mut Deployment)
where
    Card<Renamed, VERSION>: Callable<Option<Renamed>, Reply = Value, Error = Never>,
{
    let cause = "the card `ann` cannot read its state of version 1: in `terms`: unknown field `limit`";
    let cards = deployment.deploy_kind::<Card<Renamed, VERSION>>().await;
    let error = cards.call("ann", None).await.expect_err("the limit would be lost");
    assert!(error.to_string().starts_with(cause) && !error.may_have_happened(), "{error}");
    assert_eq!(deployment.node().runtime().stats().refused_typed, 1);

    let errors = unreadable(&cards).await.expect("a scan");
    assert!(matches!(&errors[..], [error] if error.to_string().starts_with(cause)), "{errors:?}");
}

async fn unreadable<E: Durable>(kind: &Entities<E>) -> Result<Vec<QueryError>, QueryError> {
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
        let cards = deployment.deploy_kind::<Card<Limit, 1>>().await;
        cards.call("ann", Some(Limit { limit: Some(500) })).await.expect("a reply");
        cards.call("bob", None).await.expect("a reply");

        assert_limit_is_refused::<1>(&mut deployment).await;
        assert_limit_is_refused::<2>(&mut deployment).await;

        let cards = deployment.deploy_kind::<Card<Aliased, 2>>().await;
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
        let cards = deployment.deploy_kind::<Card<Limit, 1>>().await;
        cards.call("ann", Some(Limit { limit: Some(500) })).await.expect("a reply");

        let cards = deployment.deploy_kind::<Card<Unlimited, 1>>().await;
        assert_eq!(cards.call("ann", None).await, Ok(json!({ "requests": 2, "terms": {} })));

        let cards = deployment.deploy_kind::<Card<Limit, 1>>().await;
        assert_eq!(cards.call("ann", None).await, Ok(json!({ "requests": 3, "terms": { "limit": null } })));
    });
}

#[test]
fn a_request_with_an_unknown_field_has_no_effect_and_its_id_stays_unused() {
    run(async {
        let mut deployment = Deployment::new();
        let client = deployment.deploy(Service::new().entity::<Card<Renamed, 1>>()).await;
        let request = || Some(Limit { limit: Some(500) });
        let error = Kind::<Card<Limit, 1>>::of(client)
            .call_once("ann", "id", request())
            .await
            .expect_err("a refusal");
        assert!(
            error.to_string().contains("cannot read the request: in `terms`: unknown field `limit`"),
            "{error}"
        );
        assert!(!error.may_have_happened());

        let cards = deployment.deploy_kind::<Card<Limit, 1>>().await;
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
        assert_eq!(Kind::<Counted>::of(client).call("ann", None).await, Ok(Counted { requests: 1 }));
    });
}

/// A caller that knows a part of the reply.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Counted {
    requests: u32,
}

type NoTerms = Option<()>;

impl Durable for Counted {
    const KIND: &str = "card";
    type Event = Never;
}

handlers! { Counted { calls { NoTerms = "terms" } } }

impl Handle<NoTerms> for Counted {
    type Reply = Self;
    type Error = Never;

    async fn handle(&mut self, _: NoTerms, _: &mut Context<'_, Self>) -> Result<Self, Stop<Never>> {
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

macro_rules! clerk {
    ($work:ty) => {
        const _: () = {
            type Request = Job<$work>;

            impl Durable for Clerk<$work> {
                const KIND: &str = "clerk";
                type Event = Never;
            }

            handlers! {
                Clerk<$work> {
                    calls { Request = "job" }
                    effects { Notify<$work> }
                    timers { $work = "timer" }
                }
            }

            impl Handle<Request> for Clerk<$work> {
                type Reply = Value;
                type Error = Never;

                async fn handle(
                    &mut self,
                    job: Request,
                    ctx: &mut Context<'_, Self>,
                ) -> Result<Value, Stop<Never>> {
                    let limit = || Limit { limit: Some(500) };
                    match job {
                        Job::Begin => {
                            ctx.send(Clerk::<Limit>::at("message"), Job::Keep(limit()));
                            ctx.set_timer(Duration::ZERO, limit());
                            ctx.effect(Notify(limit()));
                        }
                        Job::Keep(work) => self.0.push(work),
                        Job::Show => {}
                    }
                    Ok(json!(self))
                }
            }

            impl OnTimer<$work> for Clerk<$work> {
                async fn on_timer(&mut self, work: $work, _: &mut Context<'_, Self>) -> Result<(), Failure> {
                    self.0.push(work);
                    Ok(())
                }
            }

            impl OnEffect<Notify<$work>> for Clerk<$work> {
                async fn on_effect(
                    &mut self,
                    Notify(work): Notify<$work>,
                    _: Result<(), EffectError>,
                    _: &mut Context<'_, Self>,
                ) -> Result<(), Failure> {
                    self.0.push(work);
                    Ok(())
                }
            }
        };
    };
}

clerk!(Limit);
clerk!(Renamed);

// So the build with `Renamed` can store work with a `limit`, as if the other build had done that.
impl Runs<Notify<Limit>> for Clerk<Renamed> {}

impl Schedules<Limit> for Clerk<Renamed> {
    const NAME: &str = "timer";
}

async fn deploy_clerks<T: Message>(deployment: &mut Deployment) -> Kind<Clerk<T>>
where
    Clerk<T>: Durable,
{
    let notify = async |_: Notify<T>, _: EffectAttempt| Ok::<_, String>(());
    let service = Service::new().settings_of::<Clerk<T>>(|it| it.message_attempts(1)).effect(notify);
    Kind::of(deployment.deploy(service).await)
}

#[test]
fn a_message_a_timer_and_an_effect_with_an_unknown_field_wait_for_a_build_that_knows_it() {
    run(async {
        let mut deployment = Deployment::new();
        let old = deploy_clerks::<Renamed>(&mut deployment).await;
        old.call("own", Job::Begin).await.expect("a reply");

        let refusals =
            async |command| ask(deployment.node(), command).await.matches("unknown field `limit`").count();
        until(async || refusals("entity parked clerk").await == 1).await;
        until(async || refusals("entity waiting clerk/own").await >= 2).await;
        assert_eq!(old.call("own", Job::Show).await, Ok(json!([])));

        let new = deploy_clerks::<Limit>(&mut deployment).await;
        // The timer would fire again only after a minute.
        ask(deployment.node(), "entity retry clerk/own --now").await;
        let limit = json!({ "limit": 500 });
        until(async || new.call("message", Job::Show).await == Ok(json!([limit]))).await;
        until(async || new.call("own", Job::Show).await == Ok(json!([limit, limit]))).await;
    });
}
