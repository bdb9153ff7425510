//! An entity that counts, its projections, and the builds of a service that has more or less of them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use regatta::Runtime;
use regatta_entities::store::{SharedStore, Sql};
use regatta_entities::typed::{
    Answer, Context, Durable, Failure, Handle, Never, OnEffect, OnReply, Service, Stop, handlers,
};
use regatta_entities::{Effect, EffectError, Projection, QueryError};
use serde::{Deserialize, Serialize};

use crate::kind::{Hosting, Kind};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Build {
    /// Its entity is a `PlainJar`.
    WithoutEffects,
    /// It requests no effects, and emits no events.
    WithoutProjections,
    #[default]
    First,
    /// Both projections have the next version, and another column.
    Second,
}

impl Build {
    pub(crate) fn add_to(self, service: Service) -> Service {
        let ring = |Ring(time), _| async move {
            tokio::time::sleep(time).await;
            Ok::<_, Infallible>(())
        };
        let service = service.effect(ring).settings(move |all| all.extension(self));
        match self {
            Self::WithoutEffects => service.entity::<PlainJar>(),
            Self::WithoutProjections => service.entity::<Jar>(),
            Self::First => service.projection::<InPlace<1>>().projection::<InSets<1>>(),
            Self::Second => service.projection::<InPlace<2>>().projection::<InSets<2>>(),
        }
    }

    /// For the builds whose entity is a `Jar`.
    pub(crate) fn set(self, hosting: Hosting<Jar>) -> Hosting<Jar> {
        hosting.with(|service| self.add_to(service))
    }

    /// The counts in each projection that this build has.
    pub(crate) async fn projected(
        self,
        runtime: &Runtime,
        store: &SharedStore,
    ) -> Result<Vec<Counts>, QueryError> {
        let jars = Kind::new(runtime).with_timeout(Duration::ZERO);
        Ok(match self {
            Self::WithoutEffects | Self::WithoutProjections => Vec::new(),
            Self::First => {
                vec![counts::<InPlace<1>>(&jars, store).await?, counts::<InSets<1>>(&jars, store).await?]
            }
            Self::Second => {
                vec![counts::<InPlace<2>>(&jars, store).await?, counts::<InSets<2>>(&jars, store).await?]
            }
        })
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Jar(i64);

/// Each adds one, and does the rest if the build can.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Order {
    Add,
    PassOn(String),
    Ring(Duration),
    /// Also emits what no build can read.
    Garble,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Change {
    Added,
    #[serde(skip_deserializing)]
    Garbled,
}

#[derive(Serialize, Deserialize)]
struct Ring(Duration);

impl Effect for Ring {
    const NAME: &'static str = "ring";
    type Output = ();
}

impl Durable for Jar {
    const KIND: &str = "jar";
    type Event = Change;
}

handlers! {
    Jar {
        calls { Order = "order" }
        replies { Jar: Order }
        effects { Ring }
    }
}

impl Handle<Order> for Jar {
    type Reply = i64;
    type Error = Never;

    async fn handle(&mut self, order: Order, ctx: &mut Context<'_, Self>) -> Result<i64, Stop<Never>> {
        let build = *ctx.extension::<Build>().expect("there is one");
        self.0 += 1;
        if build >= Build::First {
            ctx.emit(Change::Added);
        }
        match order {
            Order::PassOn(key) => ctx.ask(Self::at(&key), Order::Add),
            Order::Ring(time) if build >= Build::First => ctx.effect(Ring(time)),
            Order::Garble => ctx.emit(Change::Garbled),
            _ => {}
        }
        Ok(self.0)
    }
}

impl OnReply<Self, Order> for Jar {
    async fn on_reply(&mut self, _: Answer<Self, Order>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

impl OnEffect<Ring> for Jar {
    async fn on_effect(
        &mut self,
        _: Ring,
        _: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        Ok(())
    }
}

/// The jar of a build that knows no effect, and only counts.
#[derive(Default, Serialize, Deserialize)]
struct PlainJar(i64);

impl Durable for PlainJar {
    const KIND: &str = Jar::KIND;
    type Event = Never;
}

handlers! {
    PlainJar {
        calls { Order = "order" }
        replies { Jar: Order }
    }
}

impl Handle<Order> for PlainJar {
    type Reply = i64;
    type Error = Never;

    async fn handle(&mut self, _: Order, _: &mut Context<'_, Self>) -> Result<i64, Stop<Never>> {
        self.0 += 1;
        Ok(self.0)
    }
}

impl OnReply<Jar, Order> for PlainJar {
    async fn on_reply(&mut self, _: Answer<Jar, Order>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

/// In the released form, and with a hook for erasures in its first version.
pub(crate) type InPlace<const VERSION: u32> = Counted<false, VERSION>;
/// With tables that the library names, and with a hook in its second version.
pub(crate) type InSets<const VERSION: u32> = Counted<true, VERSION>;

/// It adds, so an event that is lost or applied twice shows. Each version has a column of its own.
pub(crate) struct Counted<const HAS_SETS: bool, const VERSION: u32>;

pub(crate) trait HasTable: Projection<Entity = Jar> {
    const TABLE: &str;
}

impl<const HAS_SETS: bool, const VERSION: u32> HasTable for Counted<HAS_SETS, VERSION> {
    const TABLE: &str = if HAS_SETS { "{counts}" } else { "totals" };
}

impl<const HAS_SETS: bool, const VERSION: u32> Projection for Counted<HAS_SETS, VERSION> {
    const NAME: &'static str = if HAS_SETS { "counts" } else { "totals" };
    const VERSION: u32 = VERSION;
    const TABLES: &'static [&'static str] = if HAS_SETS { &["counts"] } else { &[] };
    type Entity = Jar;

    fn reset() -> Vec<Sql> {
        let create =
            Sql::new(format!("CREATE TABLE {} (key text PRIMARY KEY, count_{VERSION} bigint)", Self::TABLE));
        if HAS_SETS { vec![create] } else { vec![Sql::new("DROP TABLE IF EXISTS totals"), create] }
    }

    fn state(key: &str, Jar(count): Jar) -> Vec<Sql> {
        let table = Self::TABLE;
        let add = format!(
            "INSERT INTO {table} VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET count_{VERSION} = {table}.count_{VERSION} + $2"
        );
        vec![Sql::new(add).bind(key).bind(count)]
    }

    fn event(key: &str, _: Change) -> Vec<Sql> {
        Self::state(key, Jar(1))
    }

    fn erase(key: &str) -> Option<Vec<Sql>> {
        (HAS_SETS == (VERSION == 2))
            .then(|| vec![Sql::new(format!("DELETE FROM {} WHERE key = $1", Self::TABLE)).bind(key)])
    }
}

pub(crate) type Counts = BTreeMap<String, i64>;

pub(crate) async fn counts<P: HasTable>(jars: &Kind<Jar>, store: &SharedStore) -> Result<Counts, QueryError> {
    #[derive(Deserialize)]
    struct Row {
        key: String,
        count: i64,
    }
    let query = Sql::new(format!("SELECT key, count_{} AS count FROM {}", P::VERSION, P::TABLE));
    let rows: Vec<Row> = jars.tables::<P>(store.clone()).fetch(query).await?;
    Ok(rows.into_iter().map(|row| (row.key, row.count)).collect())
}

/// The counts of the entities themselves.
pub(crate) async fn stored_counts(runtime: &Runtime) -> Result<Counts, QueryError> {
    let page = Kind::<Jar>::new(runtime).scan("", 1_000).await?;
    page.entities.into_iter().map(|(key, jar)| Ok((key, jar?.0))).collect()
}
