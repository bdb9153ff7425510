//! A page that follows `/changes`. It keeps losing its connection, and resumes on any node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Result;
use regatta::{always, sometimes};
use regatta_harness::behaviour::{Inbox, Random, Setup};
use regatta_harness::http::{Event, Request};
use serde::Deserialize;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use shop::order::{Details, Status};
use shop::order_list::Listed;
use shop::web::ORDERS_LISTED;

use crate::node;

/// What the page of each process shows, for the audit `shown`.
pub type Pages = Mutex<BTreeMap<String, Orders>>;
/// Tells the pages that an order has just been placed.
pub type Checkouts = Notify;
type Orders = BTreeMap<String, Details>;

#[derive(Default)]
struct Page {
    orders: Orders,
    last_id: Option<String>,
    /// Whether its state had all orders, and not only the latest ones.
    is_whole: bool,
}

#[derive(Deserialize)]
struct Change {
    key: String,
    event: Details,
}

pub async fn follow(_: Inbox, setup: Setup) {
    let mut random = Random::apart(setup.seed, &setup.label);
    let mut page = Page::default();
    loop {
        let front = node::fronts(&setup, &mut random)[0];
        let until = Instant::now() + random.up_to(Duration::from_secs(1));
        if let Err(error) = page.read(front, until).await {
            tracing::debug!(%error, "the page resumes");
        }
        if page.last_id.is_some() {
            let pages = setup.shared::<Pages>();
            let orders = page.orders.clone();
            pages.lock().unwrap().insert(setup.label.clone(), orders);
        }

        // The user reloads it. A page that has missed the end of an order stays, for the audit.
        if page.orders.values().all(is_finished) && random.happens(0.5) {
            page = Page::default();
            // A gap between the state and the changes shows only while an order goes on.
            let checkouts = setup.shared::<Checkouts>();
            let _none_came = timeout(Duration::from_secs(1), checkouts.notified()).await;
        }
        sleep(random.up_to(Duration::from_millis(50))).await;
    }
}

impl Page {
    async fn read(&mut self, front: SocketAddr, until: Instant) -> Result<()> {
        let mut request = Request::new("GET", "/changes");
        if let Some(id) = &self.last_id {
            request = request.header("Last-Event-ID", id);
        }
        let response = timeout_at(until, request.send(front)).await??;
        always!(response.status() == 200, "a browser may resume");

        let mut events = response.events();
        while let Some(event) = timeout_at(until, events.next()).await?? {
            self.apply(&event);
            if let Some(id) = events.last_id() {
                self.last_id = Some(id.to_owned());
            }
        }
        Ok(())
    }

    fn apply(&mut self, Event { name, data, .. }: &Event) {
        if name == "state" {
            always!(self.last_id.is_none(), "a page resumes without a new state");
            let listed: Vec<Listed> = serde_json::from_str(data).expect("a list of orders");
            self.is_whole = listed.len() < ORDERS_LISTED as usize;
            self.orders = listed.into_iter().map(|it| (it.id, it.details.0)).collect();
        } else if name == "change" {
            let Change { key, event } = serde_json::from_str(data).expect("a change");
            let before = self.orders.get(&key).map(|order| order.status);
            sometimes!(before.is_some(), "a page sees an order go on");

            // The first changes may repeat what the state has, but none may be left out.
            let has_gap = match (before, event.status) {
                (_, Status::Reserving) => false,
                (None, _) => self.is_whole,
                (Some(before), now) => {
                    before == Status::Reserving && matches!(now, Status::Paid | Status::Declined)
                }
            };
            always!(!has_gap, "a page misses no change", "{before:?}, {event:?}");
            self.orders.insert(key, event);
        }
    }
}

fn is_finished(order: &Details) -> bool {
    !matches!(order.status, Status::Reserving | Status::Paying)
}
