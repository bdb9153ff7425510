//! Runs a load as its model asks.

use std::sync::Arc;

use regatta::Pid;
use regatta_scenario::document::Figures;
use regatta_scenario::model::{Load, LoadModel, Round};

use super::error::LoadError;
use super::open::{self, Offer, Target};
use super::requests::{self, Requester};
use super::schedule::Rates;
use super::slices::Slices;
use super::source::Source;
use super::trial::best;
use super::{closed, curve, flood, operations, search};
use crate::behaviour::Tally;

/// Runs a load, or its next slice: then the figures of all slices come with the last one. `receivers` are the
/// processes that its round names, in order; `tally` is that of the first. `client` makes the requests, if they are no messages.
///
/// # Errors
/// If there are no figures.
pub(crate) async fn run(
    load: &Load,
    from: &Source,
    receivers: &[Pid],
    tally: Option<&Tally>,
    client: Option<Arc<Requester>>,
    slices: &Slices,
) -> Result<Option<Figures>, LoadError> {
    let receiver = || receivers.first().copied().ok_or(LoadError::NoPeer("there is no process to send to"));
    let target =
        || client.clone().map_or_else(|| receiver().map(Target::Process), |it| Ok(Target::Client(it)));
    let figures = match &load.model {
        LoadModel::Closed(in_flight) | LoadModel::Search { in_flight, .. } if !in_flight.is_empty() => {
            let mut trials = Vec::new();
            for in_flight in in_flight {
                trials.push(match (&client, &load.round) {
                    (Some(client), _) => requests::closed::run(load, from, client, *in_flight).await,
                    (None, Round::Spawn { .. } | Round::Register(_)) => {
                        operations::run(load, from, *in_flight).await?
                    }
                    (None, _) => closed::run(load, from, receivers, *in_flight).await?,
                });
            }
            if load.slices > 1 {
                return slices.add(load, trials.swap_remove(0));
            }
            best(load, &trials)
        }
        LoadModel::Closed(_) | LoadModel::Search { .. } => {
            search::run(load, from, &target()?, from.time_for_search).await
        }
        LoadModel::Curve { .. } => curve::run(load, from, &target()?, from.time_for_search).await,
        LoadModel::Flood => {
            let uncounted = "the receiver counts nothing; use a process of the scenario";
            flood::run(load, from, receiver()?, tally.ok_or(LoadError::NoPeer(uncounted))?).await
        }
        LoadModel::Open { rate, .. } => offered(load, from, &target()?, Rates::steady(*rate)).await,
        LoadModel::Ramp { rate, rate_end, .. } => {
            offered(load, from, &target()?, Rates { first: *rate, last: *rate_end }).await
        }
    };
    figures.map(Some)
}

/// One open trial at the rates that the file gives.
async fn offered(load: &Load, from: &Source, to: &Target, rates: Rates) -> Result<Figures, LoadError> {
    let mut trial = open::run(load, from, to, Offer::changing(load, rates), |_| {}).await?;
    open::punctual(&trial)?;
    open::note_lateness(&mut trial);
    trial.report(load, &[])
}
