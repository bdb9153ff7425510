//! Entities in `sim`, on the simulated store. The files in `scenarios` are tests, and those in its `entities` are starting points of `explore`:
//!
//! ```sh
//! cargo test --release -p regatta-entities --test simulated -- regatta explore tests/scenarios/entities --seeds 0..1000
//! ```
//!
//! Without a path, `explore` runs the files of the generators: `entities`, `transfers` for the outbox, `operations` for its day two, and
//! `roster` for replicas that come and go.
//!
//! With the variable `IGNORE_EPOCHS`, the store checks no epoch, and `explore` must find that. The same holds for
//! `DELETE_APART`, `GLOBAL_SEQUENCE`, `TRUST_PUSHES`, `REPLY_EARLY`, `IGNORE_STAMPS` and `RENEW_IN_VAIN`: see
//! `simulated/sabotage.rs`.

mod bank;
mod kind;
mod patterns;

mod simulated {
    // It comes first, because the others use its macro.
    #[macro_use]
    pub(crate) mod rig;

    pub(crate) mod applications;
    pub(crate) mod bad_day;
    pub(crate) mod churn;
    mod drills;
    pub(crate) mod environments;
    pub(crate) mod generator;
    pub(crate) mod operations;
    pub(crate) mod patterns;
    mod promises;
    pub(crate) mod punctual;
    pub(crate) mod replicas;
    mod sabotage;
    pub(crate) mod take_over;
    pub(crate) mod transfers;
    mod way;
}

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use regatta::always;
use regatta_entities::HostError;
use regatta_entities::store::Simulated;
use regatta_entities::typed::{self, Context, Durable, Handle, Never, OnTimer, Stop, handlers};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Inbox, Random, Setup};
use regatta_harness::linear::{self, Keyed};
use serde::{Deserialize, Serialize};

use self::kind::{Hosting, Kind};
use self::simulated::environments::Environment;

fn main() -> ExitCode {
    let model = linear::from_fn(0, |count: &mut u64, operation: &Operation| operation.apply(count));
    let mut behaviours = Behaviours::default();
    behaviours.add("host", host);
    behaviours.add("punctual", simulated::punctual::measure);
    behaviours.add_client("client", Keyed(model), draw, perform);
    simulated::applications::add(&mut behaviours);
    simulated::bad_day::add(&mut behaviours);
    simulated::operations::add(&mut behaviours);
    simulated::patterns::add(&mut behaviours);
    simulated::replicas::add(&mut behaviours);
    simulated::rig::add(&mut behaviours);
    simulated::take_over::add(&mut behaviours);
    simulated::transfers::add(&mut behaviours);
    behaviours.add_generator("entities", simulated::generator::scenario);
    behaviours.add_generator("roster", simulated::churn::scenario);
    regatta_harness::suite(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenarios"), behaviours)
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Operation {
    Read,
    Add,
    /// Changes nothing at one time and something at another, so a late attempt shows.
    AddIfEven,
}

impl Operation {
    fn apply(&self, count: &mut u64) -> u64 {
        match self {
            Self::Add => *count += 1,
            Self::AddIfEven if count.is_multiple_of(2) => *count += 1,
            Self::Read | Self::AddIfEven => {}
        }
        *count
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u64,
    has_timer: bool,
}

impl Durable for Counter {
    const KIND: &str = "counter";
    type Event = Never;
}

handlers! {
    Counter {
        calls { Operation = "operation" }
        timers { Rest = "rest" }
    }
}

impl Handle<Operation> for Counter {
    type Reply = u64;
    type Error = Never;

    async fn handle(
        &mut self,
        operation: Operation,
        ctx: &mut Context<'_, Self>,
    ) -> Result<u64, Stop<Never>> {
        if operation == Operation::Add {
            self.has_timer = true;
            ctx.set_timer(Duration::from_millis(300), Rest);
        }
        Ok(operation.apply(&mut self.count))
    }
}

#[derive(Serialize, Deserialize)]
struct Rest;

impl OnTimer<Rest> for Counter {
    async fn on_timer(&mut self, _: Rest, _: &mut Context<'_, Self>) -> Result<(), typed::Failure> {
        always!(self.has_timer, "a timer fires once");
        self.has_timer = false;
        Ok(())
    }
}

/// Hosts, and leaves when it is told to.
async fn host(mut inbox: Inbox, setup: Setup) {
    let store = setup.shared::<Simulated>();
    if std::env::var_os("IGNORE_EPOCHS").is_some() {
        store.ignore_epochs();
    }

    let node = setup.cluster_node().expect("the node runs");
    let shards = setup.number("shards", 8) as u32;
    // Entities stop soon, so that they are often loaded.
    let idle = Duration::from_millis(setup.number("idle_ms", 200));
    let entities_max = setup.number("entities_max", u64::MAX);
    let hosting = || {
        Hosting::<Counter>::on(store.clone())
            .set(move |it| it.shards(shards).idle_timeout(idle).entities_max(entities_max))
    };
    while let Err(error) = hosting().host(&node).await {
        match error {
            HostError::Store(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            HostError::Leaving => return,
            error => panic!("{error}"),
        }
    }

    if inbox.next().await.is_some() {
        node.leave(Duration::from_secs(2)).await;
    }
}

fn draw(random: &mut Random) -> (String, Operation) {
    let operation = match random.below(5) {
        0 | 1 => Operation::Read,
        2 | 3 => Operation::Add,
        _ => Operation::AddIfEven,
    };
    (format!("key-{}", random.below(KEYS)), operation)
}

async fn perform(client: Client, (key, operation): (String, Operation)) -> Result<u64, Failure> {
    if Environment::of(&client.setup) != Environment::Own {
        return Err(Failure::new(false, &io::Error::other("the history is that of one environment")));
    }
    let replied = Kind::<Counter>::new(client.context.runtime()).call(&key, operation).await;
    replied.map_err(|error| Failure::new(error.may_have_happened(), &error))
}

/// Few, so that calls meet.
const KEYS: u64 = 6;
