//! In which version a state is stored, and what is said when a value would be lost.

use std::collections::{BTreeSet, HashSet};

use regatta::server::CodecError;
use regatta_entities::StoredState;
use regatta_entities::typed::{Context, Durable, Handle, Never, Service, Stop, handlers};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Deployment;
use super::accounts::{Sums, original, prepared, using};
use crate::entities::world::{health, run, until, until_concern};

const PLAIN: Sums = Sums { cents: 7, tips: 0 };
const TIPPED: Sums = Sums { cents: 7, tips: 2 };

#[test]
fn the_first_release_stores_the_previous_version_unless_that_would_lose_a_value() {
    run(async {
        let mut deployment = Deployment::new();
        let client = deployment.deploy(prepared::service()).await;
        for (to, sums) in [("plain", PLAIN), ("tipped", TIPPED)] {
            prepared::pay(&client, "payer", to, sums).await.expect("a reply");
            until(async || prepared::show(&client, to).await == Ok(sums)).await;
        }
        let refusal =
            client.kind::<using::Account>().migrate_all().await.expect_err("the host would undo it");
        assert!(refusal.to_string().contains("deploy a build without `to_previous_version`"), "{refusal}");

        // Without the projection, which could not be built from all states.
        let client = deployment.deploy(Service::new().entity::<original::Account>()).await;
        assert_eq!(original::show(&client, "plain").await, Ok(PLAIN));
        assert_eq!(original::show(&client, "payer").await, Ok(Sums::default()), "its record has no state");
        let refusal = original::show(&client, "tipped").await.expect_err("its tips would be dropped");
        assert!(refusal.contains("reads up to 1; deploy the later build again"), "{refusal}");

        let client = deployment.deploy(using::service()).await;
        assert_eq!(client.kind::<using::Account>().migrate_all().await, Ok(1));
        assert_eq!(using::show(&client, "tipped").await, Ok(TIPPED));
    });
}

/// Gives an entity a request that may replace its state. The reply is the state before.
macro_rules! replaceable {
    ($state:ty) => {
        const _: () = {
            type Next = Option<$state>;

            handlers! { $state { calls { Next = "replace" } } }

            impl Handle<Next> for $state {
                type Reply = Value;
                type Error = Never;

                async fn handle(
                    &mut self,
                    next: Next,
                    _: &mut Context<'_, Self>,
                ) -> Result<Value, Stop<Never>> {
                    let before = json!(self);
                    if let Some(next) = next {
                        *self = next;
                    }
                    Ok(before)
                }
            }
        };
    };
}

/// Version 1 of a `Price`.
#[derive(Default, Serialize, Deserialize)]
struct InEuros {
    euros: u64,
}

replaceable!(InEuros);

impl Durable for InEuros {
    const KIND: &str = "price";
    type Event = Never;
}

#[derive(Default, Serialize, Deserialize)]
struct Price {
    cents: u64,
}

replaceable!(Price);

impl Durable for Price {
    const KIND: &str = "price";
    const VERSION: u32 = 2;
    type Event = Never;

    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        match stored.version() {
            1 => Ok(Self { cents: 100 * stored.decode::<InEuros>()?.euros }),
            // Once `VERSION` is raised again, this method also gets the states of version 2.
            _ => stored.decode(),
        }
    }

    fn to_previous_version(&self) -> Option<impl Serialize> {
        self.cents.is_multiple_of(100).then_some(InEuros { euros: self.cents / 100 })
    }
}

#[test]
fn a_state_changes_its_shape_and_is_rolled_back() {
    run(async {
        let mut deployment = Deployment::new();
        let prices = deployment.deploy_kind::<Price>().await;
        for (key, cents) in [("whole", 300), ("odd", 350), ("whole again", 350), ("whole again", 400)] {
            prices.call(key, Some(Price { cents })).await.expect("a reply");
        }
        assert_eq!(prices.call("whole", None).await, Ok(json!({ "cents": 300 })));

        let prices = deployment.deploy_kind::<InEuros>().await;
        assert_eq!(prices.call("whole", None).await.ok(), Some(json!({ "euros": 3 })));
        assert_eq!(prices.call("whole again", None).await.ok(), Some(json!({ "euros": 4 })));
        assert_eq!(prices.call("odd", None).await.ok(), None);
    });
}

/// Its previous version rounds, by mistake.
#[derive(Default, Serialize, Deserialize)]
struct Rounded {
    cents: u64,
    /// Each copy has these in another order, which is no loss.
    tags: HashSet<u32>,
}

replaceable!(Rounded);

impl Durable for Rounded {
    const KIND: &str = "price";
    const VERSION: u32 = 2;
    type Event = Never;

    fn to_previous_version(&self) -> Option<impl Serialize> {
        Some(Self { cents: self.cents / 100 * 100, tags: self.tags.clone() })
    }
}

#[test]
fn a_previous_version_that_loses_a_value_is_reported_and_not_stored() {
    run(async {
        let mut deployment = Deployment::new();
        let prices = deployment.deploy_kind::<Rounded>().await;
        prices.call("k", Some(Rounded { cents: 300, tags: (0..50).collect() })).await.expect("a reply");
        let concerns = health(deployment.node()).await.concerns;
        assert!(concerns.iter().all(|concern| !concern.text.contains("roll back")), "{concerns:?}");

        // The previous version of this state is the one that is stored already.
        prices.call("k", Some(Rounded { cents: 350, tags: (0..50).collect() })).await.expect("a reply");
        until_concern(deployment.node(), "the price `k` is stored in version 2").await;
        let stored = prices.scan("", 1).await.expect("a page").entities;
        assert!(matches!(&stored[..], [(_, Ok(Rounded { cents: 350, .. }))]));
    });
}

/// A set has become a queue, and its previous version lacks the check that the queue is sorted.
#[derive(Default, Serialize, Deserialize)]
struct Queue(Vec<u32>);

replaceable!(Queue);

impl Durable for Queue {
    const KIND: &str = "price";
    const VERSION: u32 = 2;
    type Event = Never;

    fn to_previous_version(&self) -> Option<impl Serialize> {
        Some(BTreeSet::from_iter(&self.0))
    }
}

#[test]
fn a_previous_version_that_loses_an_order_is_reported_and_not_stored() {
    run(async {
        let mut deployment = Deployment::new();
        let queues = deployment.deploy_kind::<Queue>().await;
        queues.call("k", Some(Queue(vec![30, 10, 20]))).await.expect("a reply");

        let stored = queues.scan("", 1).await.expect("a page").entities;
        assert!(matches!(&stored[..], [(_, Ok(Queue(queue)))] if *queue == [30, 10, 20]));
        until_concern(deployment.node(), "the price `k` is stored in version 2").await;
    });
}

/// The release that uses cents, and prepares version 3.
#[derive(Default, Serialize, Deserialize)]
struct Taxed {
    cents: u64,
    tax: u64,
}

handlers! { Taxed {} }

impl Durable for Taxed {
    const KIND: &str = "price";
    const VERSION: u32 = 3;
    type Event = Never;

    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        let Price { cents } = Durable::migrate(stored)?;
        Ok(Self { cents, tax: 0 })
    }

    fn to_previous_version(&self) -> Option<impl Serialize> {
        (self.tax == 0).then_some(Price { cents: self.cents })
    }
}

#[test]
fn a_release_that_prepares_the_next_change_finishes_the_last_and_can_be_rolled_back() {
    run(async {
        let mut deployment = Deployment::new();
        let prices = deployment.deploy_kind::<InEuros>().await;
        prices.call("idle", Some(InEuros { euros: 3 })).await.expect("a reply");

        let prices = deployment.deploy_kind::<Taxed>().await;
        assert_eq!([prices.migrate_all().await, prices.migrate_all().await], [Ok(1), Ok(0)]);

        let prices = deployment.deploy_kind::<Price>().await;
        assert_eq!(prices.call("idle", None).await, Ok(json!({ "cents": 300 })));
    });
}

#[test]
fn the_manual_shows_the_code_of_these_tests() {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let tests =
        words(concat!(include_str!("accounts.rs"), include_str!("fields.rs"), include_str!("states.rs")));
    let blocks = include_str!("../../../../../docs/VERSIONS.md").split("```").skip(1).step_by(2);

    let quotes: Vec<_> = blocks.filter_map(|block| block.strip_prefix("rust,ignore\n")).collect();
    assert!(!quotes.is_empty());
    for quote in quotes {
        assert!(tests.contains(&words(quote)), "no test has:\n{quote}");
    }
}
