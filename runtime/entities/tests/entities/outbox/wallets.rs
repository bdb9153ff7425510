//! Helpers: wallets that pay each other, a projection of them in two versions, a load, and an audit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use regatta_entities::store::{Sql, Store};
use regatta_entities::typed::{
    Answer, Context, Durable, Failure, Handle, Never, OnEffect, OnReply, OnTimer, Stop, handlers,
};
use regatta_entities::{Effect, EffectAttempt, EffectError, Projection};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::entities::world::until_ok;
use crate::kind::{Hosting, Kind};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Wallet {
    pub(super) cents: i64,
    payments: u64,
    pub(super) name: String,
}

/// The reply to each is the cents. A text that has no use is there to be stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Order {
    Read,
    Credit(i64),
    Pay {
        to: String,
        cents: i64,
    },
    SetName(String),
    /// Sets a timer with this data, for tomorrow.
    Remind(String),
    Mail(String),
    Ask {
        to: String,
        order: Box<Order>,
    },
    Panic(String),
    Hang(String),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Changed {
    /// Those that were added.
    pub(super) cents: i64,
    pub(super) name: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Mail(String);

#[derive(Serialize, Deserialize)]
struct Remind(String);

impl Durable for Wallet {
    const KIND: &str = "wallet";
    type Event = Changed;
}

handlers! {
    Wallet {
        calls { Order = "order" }
        replies { Wallet: Order }
        effects { Mail }
        timers { Remind = "remind" }
    }
}

impl Handle<Order> for Wallet {
    type Reply = i64;
    type Error = Never;

    async fn handle(&mut self, order: Order, ctx: &mut Context<'_, Self>) -> Result<i64, Stop<Never>> {
        match order {
            Order::Read => {}
            Order::Credit(cents) => self.book(cents, ctx),
            Order::Pay { to, cents } => {
                self.payments += 1;
                self.book(-cents, ctx);
                ctx.send(Self::at(&to), Order::Credit(cents));
            }
            Order::SetName(name) => {
                self.name = name;
                self.book(0, ctx);
            }
            Order::Remind(text) => ctx.set_timer(DAY, Remind(text)),
            Order::Mail(text) => ctx.effect(Mail(text)),
            Order::Ask { to, order } => ctx.ask(Self::at(&to), *order),
            Order::Panic(_) => panic!("out of ink"),
            Order::Hang(_) => std::future::pending().await,
        }
        Ok(self.cents)
    }
}

impl OnReply<Self, Order> for Wallet {
    async fn on_reply(&mut self, _: Answer<Self, Order>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

impl OnEffect<Mail> for Wallet {
    async fn on_effect(
        &mut self,
        _: Mail,
        _: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        Ok(())
    }
}

impl OnTimer<Remind> for Wallet {
    async fn on_timer(&mut self, _: Remind, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

impl Wallet {
    fn book(&mut self, cents: i64, ctx: &mut Context<'_, Self>) {
        self.cents += cents;
        ctx.emit(Changed { cents, name: self.name.clone() });
    }
}

impl Effect for Mail {
    const NAME: &'static str = "mail";
    const TIMEOUT: Duration = DAY;
    type Output = ();
}

pub(super) async fn mail(_: Mail, _: EffectAttempt) -> Result<(), String> {
    Ok(())
}

pub(super) fn wallets_on(store: impl Store) -> Hosting<Wallet> {
    Hosting::on(store).effect(mail)
}

/// It adds, so an event that is lost or applied twice shows. Version 2 has the column `debt` too.
pub(super) struct Balances<const VERSION: u32>;

impl<const VERSION: u32> Projection for Balances<VERSION> {
    const NAME: &'static str = "balances";
    const VERSION: u32 = VERSION;
    const TABLES: &'static [&'static str] = &["balances"];
    type Entity = Wallet;

    fn reset() -> Vec<Sql> {
        vec![Sql::new(match VERSION {
            1 => "CREATE TABLE {balances} (owner text PRIMARY KEY, cents bigint)",
            _ => "CREATE TABLE {balances} (owner text PRIMARY KEY, cents bigint, debt bigint)",
        })]
    }

    fn state(owner: &str, wallet: Wallet) -> Vec<Sql> {
        Self::event(owner, Changed { cents: wallet.cents, name: wallet.name })
    }

    fn event(owner: &str, changed: Changed) -> Vec<Sql> {
        let add = match VERSION {
            1 => {
                "INSERT INTO {balances} VALUES ($1, $2)
                 ON CONFLICT (owner) DO UPDATE SET cents = {balances}.cents + $2"
            }
            _ => {
                "INSERT INTO {balances} VALUES ($1, $2, 0 - CAST($2 AS bigint))
                 ON CONFLICT (owner) DO UPDATE SET cents = {balances}.cents + $2, debt = {balances}.debt - $2"
            }
        };
        vec![Sql::new(add).bind(owner).bind(changed.cents)]
    }

    fn erase(owner: &str) -> Option<Vec<Sql>> {
        Some(vec![Sql::new("DELETE FROM {balances} WHERE owner = $1").bind(owner)])
    }
}

/// The cents by owner, as a build with this version reads them. The query of version 2 needs the new column.
pub(super) async fn balances<const VERSION: u32>(
    wallets: &Kind<Wallet>,
    store: &(impl Store + Clone),
) -> Result<BTreeMap<String, i64>, String> {
    #[derive(Deserialize)]
    struct Row {
        owner: String,
        cents: i64,
    }

    let query = Sql::new(match VERSION {
        1 => "SELECT owner, cents FROM {balances}",
        _ => "SELECT owner, -debt AS cents FROM {balances}",
    });
    let rows = wallets.tables::<Balances<VERSION>>(store.clone()).fetch::<Row>(query).await;
    Ok(rows.map_err(|error| error.to_string())?.into_iter().map(|row| (row.owner, row.cents)).collect())
}

/// The committed states.
pub(super) async fn states<E: Durable>(entities: &Kind<E>) -> Result<BTreeMap<String, E>, String> {
    let mut all = BTreeMap::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = entities.scan(&after, 1_000).await.map_err(|error| error.to_string())?;
        for (key, state) in page.entities {
            all.insert(key, state.expect("it is readable"));
        }
        next = page.next;
    }
    Ok(all)
}

/// Payments of a few wallets. Some go to new wallets, so that projections keep getting rows.
pub(super) struct Load {
    payers: Vec<JoinHandle<u64>>,
    is_over: Arc<AtomicBool>,
}

impl Load {
    /// `name` tells its request ids and its new wallets from those of other loads.
    pub(super) fn start(wallets: &Kind<Wallet>, name: &'static str) -> Self {
        let is_over = Arc::<AtomicBool>::default();
        let payers =
            (0..PAYERS).map(|payer| tokio::spawn(pay(wallets.clone(), name, payer, is_over.clone())));
        Self { payers: payers.collect(), is_over }
    }

    /// Returns the number of payments.
    pub(super) async fn finish(self) -> u64 {
        self.is_over.store(true, Ordering::SeqCst);
        try_join_all(self.payers).await.expect("no payer fails").iter().sum()
    }
}

async fn pay(wallets: Kind<Wallet>, load: &str, payer: u64, is_over: Arc<AtomicBool>) -> u64 {
    let key = format!("payer {payer}");
    let mut count = 0;
    while !is_over.load(Ordering::SeqCst) {
        let id = format!("{load} {payer} {count}");
        let to = if count % 3 == 0 { id.clone() } else { format!("payer {}", count % PAYERS) };
        let order = Order::Pay { to, cents: 1 + count as i64 };

        // The outcome of the last one must be known too.
        while wallets.call_once(&key, &id, order.clone()).await.is_err() {
            sleep(PAUSE).await;
        }
        count += 1;
        sleep(PAUSE).await;
    }
    count
}

/// Waits until nothing waits in the store, and so many payments were each booked once on both sides.
pub(super) async fn until_balanced(wallets: &Kind<Wallet>, store: &impl Store, payments: u64) {
    until_ok(async || {
        let backlog = store.outbox().expect("it has one").backlog(999).await;
        same("the backlog", backlog, Ok(0))?;

        let all = states(wallets).await?;
        same("the payments", all.values().map(|wallet| wallet.payments).sum(), payments)?;
        same("the sum of all money", all.values().map(|wallet| wallet.cents).sum(), 0_i64)
    })
    .await;
}

/// Waits until the table of this version equals the wallets.
pub(super) async fn until_projected<const VERSION: u32>(
    wallets: &Kind<Wallet>,
    store: &(impl Store + Clone),
) {
    until_ok(async || {
        let cents = states(wallets).await?.into_iter().map(|(key, wallet)| (key, wallet.cents)).collect();
        same("the table", balances::<VERSION>(wallets, store).await?, cents)
    })
    .await;
}

pub(super) fn same<T: PartialEq + std::fmt::Debug>(what: &str, actual: T, expected: T) -> Result<(), String> {
    if actual == expected { Ok(()) } else { Err(format!("{what}: {actual:?} instead of {expected:?}")) }
}

pub(super) const SHARDS: u32 = 15;
const PAYERS: u64 = 4;
/// Between the payments of one payer. It keeps the tests cheap.
const PAUSE: Duration = Duration::from_millis(500);
const DAY: Duration = Duration::from_secs(24 * 3_600);
