//! Makes one request after the other, whatever its client is.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt;
use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_os::allocation::uncounted;
use regatta_scenario::document::Hindrances;
use regatta_scenario::model::{Load, RequestClient, Requests};

use super::http;
use super::keys::KeyDraw;
use crate::behaviour::{Behaviours, LoadRequest, MakeRequest, Setup};
use crate::http::{ON_HINDRANCE, OnHindrance};
use crate::load::error::LoadError;
use crate::load::source::place;

/// The client of one load on one node.
pub(crate) struct Requester {
    make: MakeRequest,
    keys: KeyDraw,
    timeout: Duration,
    next_number: Arc<AtomicU64>,
    /// How many nodes send. They take the numbers in turns.
    nodes: u64,
    hindrances: Arc<Mutex<Hindrances>>,
    on_hindrance: OnHindrance,
}

/// The next number of each load that a node sends, by its id. Numbers go on from slice to slice.
#[derive(Debug, Default)]
pub(crate) struct RequestNumbers(Mutex<LiteMap<String, Arc<AtomicU64>>>);

impl Requester {
    /// Sets up the client. `setup` is that of the node.
    pub(crate) fn new(
        load: &Load,
        requests: &Requests,
        setup: &Setup,
        behaviours: &Behaviours,
        numbers: &RequestNumbers,
    ) -> Result<Self, LoadError> {
        let unknown = || LoadError::NoPeer("the build of this node has no such request");
        let hindrances = Arc::<Mutex<Hindrances>>::default();
        let make = match &requests.client {
            RequestClient::Http(given) => http::client(load, given, setup, hindrances.clone())?,
            RequestClient::Function { name, args } => {
                let connect = behaviours.requests.get(name).ok_or_else(unknown)?;
                let setup = Setup { label: load.id.clone(), args: args.clone(), ..setup.clone() };
                std::panic::catch_unwind(AssertUnwindSafe(|| connect(&setup)))
                    .map_err(|_| LoadError::NoPeer("the function that makes its client has panicked"))?
            }
            _ => return Err(unknown()),
        };

        let first = || Arc::new(AtomicU64::new(place(load, &setup.node)));
        Ok(Self {
            make,
            keys: KeyDraw::new(requests.keys, &load.id),
            timeout: requests.timeout,
            next_number: numbers.0.lock().entry(load.id.clone()).or_insert_with(first).clone(),
            nodes: 1 + load.also_from.len() as u64,
            on_hindrance: count_hindrances(setup, hindrances.clone()),
            hindrances,
        })
    }

    /// What has hindered requests since the last call.
    pub(super) fn take_hindrances(&self) -> Hindrances {
        std::mem::take(&mut self.hindrances.lock())
    }

    /// Makes the next request. An error is the kind of its failure.
    pub(super) async fn request(&self) -> Result<(), String> {
        let number = self.next_number.fetch_add(self.nodes, Relaxed);
        let request = LoadRequest { number, key: self.keys.of(number) };

        let made = AssertUnwindSafe(async { (self.make)(request).await }).catch_unwind();
        let made = ON_HINDRANCE.scope(self.on_hindrance.clone(), made);
        match tokio::time::timeout(self.timeout, made).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err("panic".to_owned()),
            Err(_) => Err(uncounted(|| "timeout".to_owned())),
        }
    }
}

fn count_hindrances(setup: &Setup, hindrances: Arc<Mutex<Hindrances>>) -> OnHindrance {
    let hosts = setup.shared.hosts().to_vec();
    Arc::new(move |address, what| {
        let mut at_address = hosts.iter().filter(|host| host.ip == address.ip());
        let server = match (at_address.next(), at_address.next()) {
            (Some(host), None) => format!("`{}`", host.name),
            // The server is no node, or the nodes share an address.
            _ => address.to_string(),
        };
        hindrances.lock().add(&format!("{server} {what}"));
    })
}
