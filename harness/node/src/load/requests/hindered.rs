//! Counts what the generator has done to the requests of a trial.

use std::io;
use std::sync::{Arc, Once};

use parking_lot::Mutex;
use regatta_scenario::document::Hindrances;
use regatta_scenario::model::Load;

use crate::behaviour::Setup;
use crate::history::EventKind;
use crate::http::{ClientLimit, Hindrance, OnHindrance};

#[derive(Debug, Default)]
pub(in crate::load) struct Hindered {
    pub(in crate::load) hindrances: Hindrances,
    /// The first limit of the client at which a request has failed, and how many have failed at any.
    pub(in crate::load) limited: Option<(ClientLimit, u64)>,
}

impl Hindered {
    pub(super) fn add_limited(&mut self, limit: ClientLimit) {
        self.limited.get_or_insert((limit, 0)).1 += 1;
    }
}

/// Adds what the pools of a load report to `hindered`.
pub(super) fn listen(load: &Load, setup: &Setup, hindered: Arc<Mutex<Hindered>>) -> OnHindrance {
    // A server on this machine may have the address of a node.
    let has_url = load.http().is_some_and(|http| http.url.is_some());
    let hosts = if has_url { Vec::new() } else { setup.shared.hosts().to_vec() };
    let (load, shared, first_refusal) = (load.id.clone(), setup.shared.clone(), Once::new());

    Arc::new(move |address, hindrance| {
        let mut at_address = hosts.iter().filter(|host| host.ip == address.ip());
        let server = match (at_address.next(), at_address.next()) {
            (Some(host), None) => format!("`{}`", host.name),
            // The server is no node, or the nodes share an address.
            _ => address.to_string(),
        };

        match hindrance {
            Hindrance::Limited(limit) => return hindered.lock().add_limited(limit),
            Hindrance::PassedOver(Some(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                let refusal = || EventKind::LoadRefused { load: load.clone(), server: server.clone() };
                first_refusal.call_once(|| shared.recorder.record(refusal()));
            }
            _ => {}
        }
        hindered.lock().hindrances.add(&format!("{server} {hindrance}"));
    })
}
