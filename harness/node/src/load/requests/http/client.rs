//! Sends the logins and the sequences of an HTTP load.
//!
//! A sequence ends at its first request that is lost or has a wrong body. Only a lost request makes the operation an error.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta_scenario::condition::{ResponseVariable, Value};
use regatta_scenario::document::Hindrances;
use regatta_scenario::model::{HttpRequests, Load};
use regatta_text::files;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::inspect::{Inspection, has_value};
use super::plan::{Draw, Plan, Planned, User};
use super::template::Values;
use crate::behaviour::{Failure, LoadRequest, Setup};
use crate::http::{BodyUse, Endpoint, Pool, Reply};
use crate::load::error::InputError;
use crate::load::pacing::{Clock, Time};
use crate::load::requests::stopwatch::Stopwatch;

pub(in crate::load) struct Client {
    pub(in crate::load) plan: Arc<Plan>,
    pool: Pool,
    /// Of each request.
    timeout: Duration,
    /// A permit for each connection that may carry a request, if there is a limit.
    in_use: Option<Semaphore>,
    /// Whether a wait for a connection is a hindrance. A limit that the file sets is a part of the load.
    counts_waits: bool,
    hindrances: Arc<Mutex<Hindrances>>,
}

/// Why a sequence ends at a request.
enum Stop {
    Status(u16),
    NoResponse(String),
    WrongBody,
}

/// The most requests that the HTTP client of a load has under way, if it has such a limit.
pub(in crate::load) fn connections(load: &Load) -> Option<u64> {
    // A closed load bounds its connections itself.
    load.http()?.connections.or(load.model.is_open().then_some(CONNECTIONS_DEFAULT))
}

impl Client {
    pub(in crate::load) async fn new(
        load: &Load,
        given: &HttpRequests,
        timeout: Duration,
        plan: Arc<Plan>,
        setup: &Setup,
        hindrances: &Arc<Mutex<Hindrances>>,
    ) -> Result<Self, InputError> {
        let pool = if let Some(url) = &given.url {
            let ca = given.ca.as_ref().map(|path| files::project().join(path));
            let found = Endpoint::find(url, ca.as_deref(), timeout).await;
            Pool::of([found.map_err(|why| InputError::Server { name: url.authority.clone(), why })?])
        } else {
            let hosts = setup.shared.hosts().iter().filter(|host| given.to.contains(&host.name));
            Pool::new(hosts.map(|host| host.port(given.port)))
        };
        Ok(Self {
            plan,
            pool,
            timeout,
            in_use: connections(load).map(|most| Semaphore::new(most as usize)),
            counts_waits: given.connections.is_none(),
            hindrances: hindrances.clone(),
        })
    }

    /// Logs the users in before the load, so that slow logins do not pass for slow requests. It ends at the first failure,
    /// because each further login might wait for its timeout. The other users then log in when they are drawn.
    pub(in crate::load) async fn log_all_in(&self, time: &Time) {
        let next = AtomicUsize::new(0);
        let is_over = AtomicBool::new(self.plan.login.is_empty());
        let log_in = || async {
            while !is_over.load(Relaxed)
                && let Some(user) = self.plan.users.get(next.fetch_add(1, Relaxed))
            {
                let mut watch = Stopwatch::since(time, time.now());
                is_over.fetch_or(self.session(user, &mut watch).await.is_err(), Relaxed);
                watch.add_to(&mut self.plan.login_times.lock());
            }
        };
        join_all(std::iter::repeat_with(log_in).take(LOGINS_AT_ONCE)).await;
    }

    /// Sends one sequence. An error is the kind of its failure.
    pub(in crate::load) async fn operate(
        &self,
        drawn: LoadRequest,
        watch: &mut Stopwatch<'_>,
    ) -> Result<(), String> {
        let Draw { requests, user, row } = self.plan.draw(drawn.number);
        let session =
            if self.plan.login.is_empty() { Value::Null } else { self.session(user, watch).await? };
        let environment = &self.plan.environment;
        let mut values = Values { drawn, environment, user: &user.values, row, kept: session.clone() };
        let is_secret = |text: &str| has_value(environment, text) || has_value(&session, text);

        for request in requests {
            match self.send(request, &mut values, watch, &is_secret).await {
                Ok(()) => {}
                Err(Stop::WrongBody) => break,
                Err(stop) => {
                    // The token has expired, or a crash has ended the session. Another operation may have renewed it already.
                    if matches!(stop, Stop::Status(UNAUTHORIZED))
                        && let Ok(mut current) = user.session.try_lock()
                    {
                        current.take_if(|current| *current == session);
                    }
                    return Err(stop.kind(request));
                }
            }
        }
        Ok(())
    }

    /// What the user's login has kept. It logs the user in if that is still to do.
    async fn session(&self, user: &User, watch: &mut Stopwatch<'_>) -> Result<Value, String> {
        let waited = timeout(self.timeout, user.session.lock()).await;
        let mut session = waited.map_err(|_| "timeout in the wait for the user's login".to_owned())?;
        if let Some(kept) = &*session {
            return Ok(kept.clone());
        }

        let mut values = Values {
            drawn: LoadRequest { number: user.index, key: user.index },
            environment: &self.plan.environment,
            user: &user.values,
            row: &Value::Null,
            kept: Value::Null,
        };
        for request in &self.plan.login {
            self.send(request, &mut values, watch, &|_| true).await.map_err(|stop| stop.kind(request))?;
        }
        Ok(session.insert(values.kept).clone())
    }

    async fn send(
        &self,
        request: &Planned,
        values: &mut Values<'_>,
        watch: &mut Stopwatch<'_>,
        is_secret: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<(), Stop> {
        let Planned { given, variables, total, coverage, .. } = request;
        let reply = match timeout(self.timeout, pin!(self.exchange(request, values))).await {
            Ok(Ok(reply)) if given.accepts(reply.status) => Ok(reply),
            Ok(Ok(reply)) => Err(Stop::Status(reply.status)),
            Ok(Err(Failure::NoEffect(kind) | Failure::Unknown(kind))) => Err(Stop::NoResponse(kind)),
            Err(_) => Err(Stop::NoResponse("timeout".to_owned())),
        };
        if let Some(name) = &given.name {
            watch.end_request(name, reply.is_ok());
        }
        let reply = reply?;
        total.lock().accepted += 1;
        if given.expressions().next().is_none() {
            return Ok(());
        }

        let inspection = Inspection::new(variables, &reply, values);
        inspection.apply(given, coverage, &mut values.kept).map_err(|unmet| {
            let mut total = total.lock();
            total.wrong_bodies += 1;
            total.first_wrong.get_or_insert_with(|| inspection.explain(&unmet, is_secret));
            Stop::WrongBody
        })
    }

    async fn exchange(&self, request: &Planned, values: &Values<'_>) -> Result<Reply, Failure> {
        let _permit = match &self.in_use {
            Some(in_use) => {
                if self.counts_waits && in_use.available_permits() == 0 {
                    self.hindrances.lock().add(&format!(
                        "a request waited for one of {CONNECTIONS_DEFAULT} connections; raise `http.connections`"
                    ));
                }
                in_use.acquire().await.ok()
            }
            None => None,
        };
        let reads_body =
            request.variables.iter().any(|it| matches!(it, ResponseVariable::Body | ResponseVariable::Text));
        let body_use = if reads_body { BodyUse::Keep } else { BodyUse::Discard };

        // It counts first, because the timeout may end this future at any time.
        request.total.lock().sent += 1;
        let reply = self.pool.exchange(&|| request.template.fill(values), body_use).await;
        if matches!(reply, Err(Failure::NoEffect(_))) {
            request.total.lock().sent -= 1;
        }
        reply
    }
}

impl Stop {
    /// The kind of the failure in reports.
    fn kind(self, request: &Planned) -> String {
        let kind = match self {
            Self::Status(status) => format!("status {status}"),
            Self::NoResponse(kind) => kind,
            Self::WrongBody => "wrong body".to_owned(),
        };
        // The name comes last, because a long kind is cut.
        match &request.given.name {
            Some(name) => format!("{kind} ({name})"),
            None => kind,
        }
    }
}

/// Of a load that sends at given times. With both ends in one process, that is half of the usual limit on open files.
const CONNECTIONS_DEFAULT: u64 = 256;
/// A login is slow on purpose, and a small server, such as that of Python's library, queues only five new connections.
const LOGINS_AT_ONCE: usize = 4;
const UNAUTHORIZED: u16 = 401;
