//! A bank that uses all of the outbox, and its audit. It runs in `sim`, and in OS processes on PostgreSQL.
//!
//! Accounts of two kinds pay each other. They number their messages and events, so one that is lost, repeated or out of
//! order shows. Balances may be negative, and their sum is zero.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use futures_util::future::try_join;
use parking_lot::Mutex;
use regatta::{ClusterNode, Runtime, always};
use regatta_entities::store::{Sql, Store};
use regatta_entities::typed::{
    Accepts, Answer, Context, Durable, Failure, Handle, Never, OnEffect, OnReply, Stop, handlers,
};
use regatta_entities::{Effect, EffectAttempt, EffectError, HostError, Projection, QueryError, Start};
use serde::{Deserialize, Serialize};

use crate::kind::{Hosting, Kind};

pub(crate) type Giro = Account<false>;
pub(crate) type Savings = Account<true>;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account<const IS_SAVINGS: bool>(Books);

#[derive(Debug, Default, Serialize, Deserialize)]
struct Books {
    cents: i64,
    transfers: u64,
    receipts: u64,
    events: u64,
    /// By the name of the other account, such as `giro/3`.
    pairs: BTreeMap<String, Counts>,
    disorder: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Counts {
    sent: u64,
    received: u64,
    confirmed: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Pays in two parts. The reply is the number of the account's transfers.
    Transfer {
        to: String,
        is_savings: bool,
        cents: i64,
    },
    Credit {
        number: u64,
        cents: i64,
    },
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Booked {
    number: u64,
    cents: i64,
}

/// For the transfer with this number.
#[derive(Serialize, Deserialize)]
struct Receipt(u64);

macro_rules! account {
    ($account:ident, $kind:literal) => {
        impl Durable for $account {
            const KIND: &str = $kind;
            type Event = Booked;
        }

        handlers! {
            $account {
                calls { Order = "order" }
                replies { Giro: Order, Savings: Order }
                effects { Receipt }
            }
        }

        impl Handle<Order> for $account {
            type Reply = u64;
            type Error = Never;

            async fn handle(
                &mut self,
                order: Order,
                ctx: &mut Context<'_, Self>,
            ) -> Result<u64, Stop<Never>> {
                let books = &mut self.0;
                match order {
                    Order::Transfer { to, is_savings, cents } => {
                        for part in [1, cents - 1] {
                            if is_savings {
                                ctx.ask(Savings::at(&to), books.credit::<Savings>(&to, part));
                            } else {
                                ctx.ask(Giro::at(&to), books.credit::<Giro>(&to, part));
                            }
                        }
                        ctx.emit(books.book(-cents));
                        books.transfers += 1;
                        ctx.effect(Receipt(books.transfers));
                        Ok(books.transfers)
                    }
                    Order::Credit { number, cents } => {
                        let sender = ctx.sender::<Giro>().map(name_of::<Giro>);
                        let sender = sender.or_else(|| ctx.sender::<Savings>().map(name_of::<Savings>));
                        books.count(&sender.expect("it is a message"), number, |counts| &mut counts.received);
                        ctx.emit(books.book(cents));
                        Ok(number)
                    }
                }
            }
        }

        impl<T: Accepts<Order, Reply = u64>> OnReply<T, Order> for $account {
            async fn on_reply(
                &mut self,
                answer: Answer<T, Order>,
                _: &mut Context<'_, Self>,
            ) -> Result<(), Failure> {
                if let Ok(number) = answer.result {
                    self.0.count(&name_of::<T>(&answer.key), number, |counts| &mut counts.confirmed);
                }
                Ok(())
            }
        }

        impl OnEffect<Receipt> for $account {
            async fn on_effect(
                &mut self,
                _: Receipt,
                result: Result<(), EffectError>,
                _: &mut Context<'_, Self>,
            ) -> Result<(), Failure> {
                self.0.receipts += u64::from(result.is_ok());
                Ok(())
            }
        }
    };
}

account!(Giro, "giro");
account!(Savings, "savings");

fn name_of<E: Durable>(key: &str) -> String {
    format!("{}/{key}", E::KIND)
}

impl Books {
    fn credit<To: Durable>(&mut self, to: &str, cents: i64) -> Order {
        let counts = self.pairs.entry(name_of::<To>(to)).or_default();
        counts.sent += 1;
        Order::Credit { number: counts.sent, cents }
    }

    fn book(&mut self, cents: i64) -> Booked {
        self.cents += cents;
        self.events += 1;
        Booked { number: self.events, cents }
    }

    /// Only notes what is wrong: an owner that has been replaced may see anything, and commits none of it.
    fn count(&mut self, other: &str, number: u64, counter: fn(&mut Counts) -> &mut u64) {
        let last = std::mem::replace(counter(self.pairs.entry(other.to_owned()).or_default()), number);
        if number != last + 1 {
            self.disorder.get_or_insert(format!("has got {number} after {last} from {other}"));
        }
    }
}

impl Effect for Receipt {
    const NAME: &'static str = "receipt";
    type Output = ();
}

async fn send_receipt(Receipt(number): Receipt, attempt: EffectAttempt) -> Result<(), &'static str> {
    tokio::time::sleep(Duration::from_millis(20)).await;
    if number % 16 == 3 && attempt.number() == 1 { Err("the printer has jammed") } else { Ok(()) }
}

/// It adds, so an event that is applied twice shows.
struct Balances;

impl Projection for Balances {
    const NAME: &'static str = "balances";
    type Entity = Giro;

    fn reset() -> Vec<Sql> {
        let create = "CREATE TABLE balances (owner text PRIMARY KEY, cents bigint, events int)";
        vec![Sql::new("DROP TABLE IF EXISTS balances"), Sql::new(create)]
    }

    fn state(owner: &str, Account(books): Giro) -> Vec<Sql> {
        vec![
            Sql::new("INSERT INTO balances VALUES ($1, $2, $3)")
                .bind(owner)
                .bind(books.cents)
                .bind(books.events as i64),
        ]
    }

    fn event(owner: &str, booked: Booked) -> Vec<Sql> {
        let add = "INSERT INTO balances VALUES ($1, $2, 1)
                   ON CONFLICT (owner) DO UPDATE SET cents = balances.cents + $2, events = balances.events + 1";
        vec![Sql::new(add).bind(owner).bind(booked.cents)]
    }
}

pub(crate) async fn host(
    node: &ClusterNode,
    giros: Hosting<Giro>,
    savings: Hosting<Savings>,
) -> Result<(), HostError> {
    let savings = savings.with(|service| service.effect(send_receipt));
    let giros = giros.with(|service| service.effect(send_receipt).projection::<Balances>());
    // Together, because each waits for its shards, and its handlers need the other kind in the meantime.
    try_join(savings.host(node), giros.host(node)).await.map(drop)
}

/// Has the projection rebuilt, as an operator would.
pub(crate) async fn rebuild(store: &impl Store) {
    let forget = Sql::new("DELETE FROM regatta_projections WHERE name = 'giro/balances'");
    let _may_fail = store.sql().expect("it runs SQL").transact(forget, Vec::new()).await;
}

/// What a reader of the giro accounts' feed keeps between its connections.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    key: Option<&'static str>,
    cursor: Option<String>,
    seen: BTreeMap<String, u64>,
    disorder: Option<String>,
}

/// One of all accounts, and one of a single account.
pub(crate) struct Readers(pub(crate) [Mutex<Reader>; 2]);

impl Default for Readers {
    fn default() -> Self {
        Self([None, Some("0")].map(|key| Mutex::new(Reader { key, ..Reader::default() })))
    }
}

/// Reads for ever, and resumes from the text of its cursor after so many events.
pub(crate) async fn read(runtime: &Runtime, reader: &Mutex<Reader>, events: u64) {
    loop {
        match read_some(runtime, reader, events).await {
            Ok(()) | Err(QueryError::Unavailable(_)) => {}
            Err(error) => {
                always!(false, "the feed has no gap", "{error}");
                reader.lock().disorder = Some(error.to_string());
                return;
            }
        }
    }
}

async fn read_some(runtime: &Runtime, reader: &Mutex<Reader>, events: u64) -> Result<(), QueryError> {
    let giros = Kind::<Giro>::new(runtime);
    let key = reader.lock().key;
    let start =
        reader.lock().cursor.as_ref().map_or(Ok(Start::Oldest), |text| text.parse().map(Start::After))?;
    let mut feed = match key {
        Some(key) => giros.feed_of(key, start).await?,
        None => giros.feed(start).await?,
    };

    for _ in 0..events {
        let next = feed.next().await?;
        let mut reader = reader.lock();
        let last = reader.seen.insert(next.key.clone(), next.event.number).unwrap_or_default();
        if next.event.number != last + 1 {
            reader.disorder.get_or_insert(format!("{} after {last} of {}", next.event.number, next.key));
        }
        reader.cursor = Some(feed.cursor().to_string());
    }
    Ok(())
}

type Checked<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Holds once the bank is at rest. Returns the number of all transfers.
pub(crate) async fn audit(runtime: &Runtime, store: &impl Store, readers: &Readers) -> Checked<u64> {
    let mut all = books_of::<false>(runtime).await?;
    all.append(&mut books_of::<true>(runtime).await?);
    for (name, books) in &all {
        same(name, &books.disorder, &None)?;
    }
    same("the sum of all money", all.values().map(|books| books.cents).sum::<i64>(), 0)?;

    for (name, books) in &all {
        same(&format!("the receipts of {name}"), books.receipts, books.transfers)?;
        for (other, counts) in &books.pairs {
            let received =
                all.get(other).and_then(|books| books.pairs.get(name)).map_or(0, |counts| counts.received);
            same(
                &format!("the messages from {name} to {other}, and their replies"),
                [received, counts.confirmed],
                [counts.sent; 2],
            )?;
        }
    }
    same("the backlog", store.outbox().ok_or("no outbox")?.backlog(9).await?, 0)?;

    let giros =
        || all.iter().filter_map(|(name, books)| Some((name.strip_prefix("giro/")?.to_owned(), books)));
    for reader in &readers.0 {
        let reader = reader.lock();
        let followed = giros().filter(|(key, _)| reader.key.is_none_or(|only| only == key));
        same("a reader", &reader.disorder, &None)?;
        same(
            "the events of a reader",
            &reader.seen,
            &followed.map(|(key, books)| (key, books.events)).collect(),
        )?;
    }

    let mut rows: Vec<Balance> = Sql::new("SELECT * FROM balances").fetch(store).await?;
    rows.sort();
    same(
        "the projection",
        rows,
        giros().map(|(owner, books)| Balance { owner, cents: books.cents, events: books.events }).collect(),
    )?;
    Ok(all.values().map(|books| books.transfers).sum())
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Balance {
    owner: String,
    cents: i64,
    events: u64,
}

async fn books_of<const IS_SAVINGS: bool>(runtime: &Runtime) -> Checked<BTreeMap<String, Books>>
where
    Account<IS_SAVINGS>: Durable,
{
    let mut all = BTreeMap::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = Kind::<Account<IS_SAVINGS>>::new(runtime).scan(&after, 50).await?;
        for (key, account) in page.entities {
            all.insert(name_of::<Account<IS_SAVINGS>>(&key), account?.0);
        }
        next = page.next;
    }
    Ok(all)
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, actual: T, expected: T) -> Checked<()> {
    if actual == expected {
        Ok(())
    } else {
        Err(format!("{what}: {actual:?} instead of {expected:?}").into())
    }
}
