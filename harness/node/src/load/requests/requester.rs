//! Makes one request after the other, whatever its client is.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt;
use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_os::allocation::{uncounted, uncounted_future};
use regatta_scenario::document::RequestTimes;
use regatta_scenario::model::{HttpRequests, Load, RequestClient, Requests};

use super::hindered::{self, Hindered};
use super::http::{self, Plan, RequestTotals};
use super::keys::KeyDraw;
use super::stopwatch::{Company, Stopwatch};
use crate::behaviour::{Behaviours, LoadRequest, MakeRequest, Setup};
use crate::http::{ON_HINDRANCE, OnHindrance};
use crate::load::error::LoadError;
use crate::load::pacing::Time;
use crate::load::source::{Source, place};

/// The client of one load on one node.
pub(crate) struct Requester {
    client: Client,
    keys: KeyDraw,
    timeout: Duration,
    next_number: Arc<AtomicU64>,
    /// How many nodes send. They take the numbers in turns.
    nodes: u64,
    hindered: Arc<Mutex<Hindered>>,
    on_hindrance: OnHindrance,
}

enum Client {
    Function(MakeRequest),
    Http(Box<http::Client>),
}

/// What a node keeps from slice to slice, by the id of the load.
#[derive(Default)]
pub(crate) struct LoadStates {
    next_numbers: Mutex<LiteMap<String, Arc<AtomicU64>>>,
    plans: Mutex<LiteMap<String, Arc<Plan>>>,
}

impl LoadStates {
    /// Empty unless the node has begun this load, and it is an HTTP load.
    pub(crate) fn totals(&self, id: &str) -> RequestTotals {
        self.plans.lock().get(id).map(|plan| plan.totals()).unwrap_or_default()
    }

    fn plan(&self, id: &str, given: &HttpRequests, setup: &Setup) -> Result<Arc<Plan>, LoadError> {
        if let Some(plan) = self.plans.lock().get(id) {
            return Ok(plan.clone());
        }
        let plan = Arc::new(Plan::new(id, given, setup.shared.environment())?);
        self.plans.lock().insert(id.to_owned(), plan.clone());
        Ok(plan)
    }
}

impl Requester {
    /// Sets up the client. `setup` is that of the node.
    pub(crate) async fn new(
        load: &Load,
        requests: &Requests,
        from: &Source,
        setup: &Setup,
        behaviours: &Behaviours,
        states: &LoadStates,
    ) -> Result<Self, LoadError> {
        let unknown = || LoadError::NoPeer("the build of this node has no such request");
        let hindered = Arc::<Mutex<Hindered>>::default();
        let client = match &requests.client {
            RequestClient::Http(given) => {
                let plan = states.plan(&load.id, given, setup)?;
                let new = http::Client::new(load, given, requests.timeout, plan, from, setup, &hindered);
                Client::Http(Box::new(new.await?))
            }
            RequestClient::Function { name, args } => {
                let connect = behaviours.requests.get(name).ok_or_else(unknown)?;
                let setup = Setup { label: load.id.clone(), args: args.clone(), ..setup.clone() };
                std::panic::catch_unwind(AssertUnwindSafe(|| connect(&setup)))
                    .map(Client::Function)
                    .map_err(|_| LoadError::NoPeer("the function that makes its client has panicked"))?
            }
            _ => return Err(unknown()),
        };

        let first = || Arc::new(AtomicU64::new(place(load, &setup.node)));
        Ok(Self {
            client,
            keys: KeyDraw::new(requests.keys, &load.id),
            timeout: requests.timeout,
            next_number: states.next_numbers.lock().entry(load.id.clone()).or_insert_with(first).clone(),
            nodes: 1 + load.also_from.len() as u64,
            on_hindrance: hindered::listen(load, setup, hindered.clone()),
            hindered,
        })
    }

    /// Logs the users in, so that no measured operation has to.
    pub(crate) async fn log_in(&self, from: &Source) {
        if let Client::Http(client) = &self.client {
            uncounted_future(client.log_all_in(&Time::of(from, Duration::ZERO))).await;
        }
    }

    /// Makes operations that are not measured: one for each sequence that has ever succeeded, or else any one. An error is the
    /// kind of the first failure.
    pub(crate) async fn probe(&self, from: &Source) -> Result<(), String> {
        let time = Time::of(from, Duration::ZERO);
        let mut unread = Stopwatch::since(&time, 0, Company::None);
        let first = self.draw();
        let mut numbers = match &self.client {
            Client::Http(client) => client.plan.numbers_of_served(first.number, self.nodes),
            Client::Function(_) => Vec::new(),
        };
        numbers.extend(numbers.is_empty().then_some(first.number));
        self.next_number.fetch_max(numbers.iter().max().map_or(0, |last| last + self.nodes), Relaxed);

        for request in numbers.into_iter().map(|number| LoadRequest { number, key: self.keys.of(number) }) {
            // The first attempt may only have shown that its user must log in again.
            if self.make(request, &mut unread).await.is_err() {
                self.make(request, &mut unread).await?;
            }
        }
        self.end_trial().await;
        Ok(())
    }

    /// Waits for the checks that are left. Returns what has hindered requests since the last call.
    pub(super) async fn end_trial(&self) -> Hindered {
        if let Client::Http(client) = &self.client {
            client.finish_checks().await;
        }
        std::mem::take(&mut self.hindered.lock())
    }

    /// The response times of the logins before the load.
    pub(crate) fn login_times(&self) -> RequestTimes {
        match &self.client {
            Client::Http(client) => client.plan.login_times.lock().clone(),
            Client::Function(_) => RequestTimes::default(),
        }
    }

    /// Makes the next request, or sequence of requests. An error is the kind of its failure.
    pub(super) async fn request(&self, watch: &mut Stopwatch<'_>) -> Result<(), String> {
        self.make(self.draw(), watch).await
    }

    fn draw(&self) -> LoadRequest {
        let number = self.next_number.fetch_add(self.nodes, Relaxed);
        LoadRequest { number, key: self.keys.of(number) }
    }

    async fn make(&self, request: LoadRequest, watch: &mut Stopwatch<'_>) -> Result<(), String> {
        match &self.client {
            Client::Function(make) => self.call(make, request).await,
            Client::Http(client) => {
                // Each wrapper would copy a future of several kilobytes that is not pinned here.
                let operation = pin!(client.operate(request, watch));
                ON_HINDRANCE.scope(self.on_hindrance.clone(), uncounted_future(operation)).await
            }
        }
    }

    async fn call(&self, make: &MakeRequest, request: LoadRequest) -> Result<(), String> {
        let made = AssertUnwindSafe(async { make(request).await }).catch_unwind();
        let made = ON_HINDRANCE.scope(self.on_hindrance.clone(), made);
        match tokio::time::timeout(self.timeout, made).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err("panic".to_owned()),
            Err(_) => Err(uncounted(|| "timeout".to_owned())),
        }
    }
}
