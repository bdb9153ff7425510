//! The server that takes hints and answers queries. That a host has one also tells that it can read a store of format 2.

use std::sync::Arc;

use regatta::server::{Codec, ServerOptions};
use regatta::{Context, ExitReason, Next, Pid, ReplyTo, Server};
use tokio::sync::Semaphore;

use super::feed;
use super::scan::scan;
use super::snapshot::snapshot;
use crate::host::Host;
use crate::outbox::Cursor;
use crate::placement::query_servers_group;
use crate::protocol::{EventPage, Found, Hint, Query, Refusal};

pub(crate) struct QueryServer {
    host: Arc<Host>,
    queries: Arc<Semaphore>,
    scans: Arc<Semaphore>,
}

impl QueryServer {
    /// It is in its group when this returns, and so before the balancer is in that of the hosts.
    pub(crate) fn spawn(host: &Arc<Host>) -> Pid {
        let options =
            ServerOptions { label: Some(format!("clerk of {}", host.kind)), ..ServerOptions::default() };
        let query_server = host.runtime.spawn_server::<Self>(options, host.clone()).pid();
        host.servers.query.get_or_init(|| query_server);

        // The name is for access control lists, which grant by name. The right to call entities must not include their store.
        let _taken = host.runtime.register(format!("entity-store/{}", host.kind), query_server);
        if let Err(error) = host.runtime.join_group(query_servers_group(host.kind), query_server) {
            tracing::warn!(kind = host.kind, %error, "this host gets no hints and no queries");
        }
        query_server
    }
}

impl Server for QueryServer {
    type Args = Arc<Host>;
    type Call = Query;
    type Reply = Result<Found, Refusal>;
    type Cast = Hint;

    const CODEC: Codec = Codec::Postcard;
    const HAS_SPANS: bool = false;

    async fn init(host: Arc<Host>, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self {
            host,
            queries: Semaphore::new(QUERIES_MAX).into(),
            scans: Semaphore::new(SCANS_MAX).into(),
        })
    }

    async fn call(&mut self, query: Query, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        let host = self.host.clone();
        let places = if matches!(query, Query::Scan { .. }) { &self.scans } else { &self.queries };
        let Ok(place) = places.clone().try_acquire_owned() else {
            host.health.figures.overloaded.add(1);
            caller.reply(Err(Refusal::Unavailable(
                "too many queries are under way; try again later".to_owned(),
            )));
            return Next::Continue;
        };

        ctx.spawn(|_| async move {
            caller.reply(answer(&host, query).await);
            drop(place);
        });
        Next::Continue
    }

    async fn cast(&mut self, hint: Hint, _: &mut Context) -> Next {
        self.host.take_hint(hint);
        Next::Continue
    }
}

async fn answer(host: &Host, query: Query) -> Result<Found, Refusal> {
    let at = |end: Cursor| Found::Events(EventPage { events: Vec::new(), end });
    Ok(match query {
        Query::Scan { after, max } => Found::States(scan(host, &after, max).await?),
        Query::Snapshot { key } => Found::Snapshot(snapshot(host, &key).await?),
        Query::Now { key } => at(feed::start(host, key.as_deref()).await?),
        Query::Oldest { key } => at(feed::oldest(host, key.as_deref()).await?),
        Query::Events { key, cursor, waits } => {
            let mut page = feed::read(host, key.as_deref(), cursor, waits, EVENTS_MAX).await?;
            page.events.retain(|(_, event)| !event.is_mark());
            Found::Events(page)
        }
    })
}

/// Each reader of the feed has one query under way.
const QUERIES_MAX: usize = 10_000;
/// As many as one read of the store has.
const EVENTS_MAX: usize = 1_024;
/// A scan loads through the connections that start entities, and must leave room for those.
const SCANS_MAX: usize = 4;
