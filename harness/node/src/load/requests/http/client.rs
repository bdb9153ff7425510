//! Sends the logins and the sequences of an HTTP load.
//!
//! A sequence ends at its first request that is lost or has a wrong body. Only a lost request makes the operation an error.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use hyper::Uri;
use parking_lot::Mutex;
use regatta_scenario::condition::Value;
use regatta_scenario::model::{HttpRequests, Load};
use regatta_text::files;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::cookies::Jar;
use super::inspect::{Inspection, Taken};
use super::inspector::{Inspected, Inspector};
use super::plan::{Draw, Plan, Planned, Session, User};
use super::site::Site;
use super::template::{Values, follow, not_sent};
use crate::behaviour::{Failure, LoadRequest, Setup};
use crate::http::{BodyUse, ClientLimit, Endpoint, Pool, Reply};
use crate::load::error::{InputError, LoadError};
use crate::load::pacing::{Clock, Time};
use crate::load::requests::Hindered;
use crate::load::requests::stopwatch::{Company, Stopwatch};
use crate::load::source::Source;

pub(in crate::load) struct Client {
    pub(in crate::load) plan: Arc<Plan>,
    pool: Pool,
    site: Site,
    inspector: Inspector,
    /// Of each request.
    timeout: Duration,
    /// A permit for each connection that may carry a request, if there is a limit.
    in_use: Option<Semaphore>,
    /// Whether a wait for a connection is a hindrance. A limit that the file sets is a part of the load.
    counts_waits: bool,
    hindered: Arc<Mutex<Hindered>>,
}

/// What a login or a sequence carries from one request to the next.
struct Operation {
    values: Values,
    cookies: Jar,
    /// What the user's login has kept; `None` during that login.
    session: Option<Value>,
    /// Where the last request went.
    previous: Option<Uri>,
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
        from: &Source,
        setup: &Setup,
        hindered: &Arc<Mutex<Hindered>>,
    ) -> Result<Self, LoadError> {
        let hosts = Vec::from_iter(setup.shared.hosts().iter().filter(|host| given.to.contains(&host.name)));
        let pool = if let Some(url) = &given.url {
            let ca = given.ca.as_ref().map(|path| files::project().join(path));
            let found = Endpoint::find_all(url, ca.as_deref(), timeout).await;
            Pool::of(found.map_err(|why| InputError::Server { name: url.authority.clone(), why })?)
        } else {
            Pool::new(hosts.iter().map(|host| host.port(given.port)))
        };
        let has_thread = given.reads_bodies() && from.virtual_clock.is_none();
        Ok(Self {
            plan,
            pool,
            site: Site::new(given, &hosts),
            inspector: Inspector::new(has_thread).map_err(LoadError::Generator)?,
            timeout,
            in_use: connections(load).map(|most| Semaphore::new(most as usize)),
            counts_waits: given.connections.is_none(),
            hindered: hindered.clone(),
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
                let mut watch = Stopwatch::since(time, time.now(), Company::Closed);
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
        let session = if self.plan.login.is_empty() { None } else { Some(self.session(user, watch).await?) };
        let kept = session.as_ref().map_or(Value::Null, |it| it.kept.clone());
        let mut operation = Operation {
            session: Some(kept.clone()),
            cookies: session.as_ref().map(|it| it.cookies.clone()).unwrap_or_default(),
            values: Values { row: row.clone(), kept, ..self.values(drawn, user) },
            previous: None,
        };

        for (index, request) in requests.iter().enumerate() {
            match self.send(request, &mut operation, index + 1 == requests.len(), watch).await {
                Ok(()) => {}
                Err(Stop::WrongBody) => break,
                Err(stop) => {
                    // The token has expired, or a crash has ended the session. Another operation may have renewed it already.
                    if matches!(stop, Stop::Status(status) if ASK_FOR_LOGIN.contains(&status))
                        && let Some(used) = &session
                        && let Ok(mut current) = user.session.try_lock()
                    {
                        current.take_if(|current| Arc::ptr_eq(current, used));
                    }
                    return Err(stop.kind(request));
                }
            }
        }
        Ok(())
    }

    /// Waits for the checks that their operations have left behind.
    pub(in crate::load) async fn finish_checks(&self) {
        self.inspector.finish().await;
    }

    /// Logs the user in if that is still to do.
    async fn session(&self, user: &User, watch: &mut Stopwatch<'_>) -> Result<Arc<Session>, String> {
        let waited = timeout(self.timeout, user.session.lock()).await;
        let mut session = waited.map_err(|_| "timeout in the wait for the user's login".to_owned())?;
        if let Some(session) = &*session {
            return Ok(session.clone());
        }

        let values = self.values(LoadRequest { number: user.index, key: user.index }, user);
        let mut login = Operation { values, cookies: Jar::default(), session: None, previous: None };
        for request in &self.plan.login {
            // Logins are rare, so other operations need no room for this future.
            Box::pin(self.send(request, &mut login, false, watch))
                .await
                .map_err(|stop| stop.kind(request))?;
        }
        Ok(session.insert(Arc::new(Session { kept: login.values.kept, cookies: login.cookies })).clone())
    }

    fn values(&self, drawn: LoadRequest, user: &User) -> Values {
        let environment = self.plan.environment.clone();
        Values { drawn, environment, user: user.values.clone(), row: Value::Null, kept: Value::Null }
    }

    /// Sends a request of the file, once for each page. Nothing depends on the response of the last request of an operation.
    async fn send(
        &self,
        request: &Arc<Planned>,
        operation: &mut Operation,
        is_last: bool,
        watch: &mut Stopwatch<'_>,
    ) -> Result<(), Stop> {
        let Planned { given, template, .. } = &**request;
        let is_needed = !is_last || given.next.is_some();
        let mut target = template.target(&operation.values, &self.site, operation.previous.as_ref());

        for page in 1.. {
            let fetched = self.fetch(request, operation, target, watch).await;
            if let Some(name) = &given.name {
                watch.end_request(name, fetched.is_ok());
            }
            let (sent_to, reply) = fetched?;
            request.total.lock().accepted += 1;
            if is_needed {
                watch.without(|| operation.cookies.store(&self.site, sent_to.path(), &reply.headers));
            }
            let sent_to = operation.previous.insert(sent_to);
            if given.expressions().next().is_none() {
                break;
            }

            let inspection =
                Inspection { reply, values: operation.values.clone(), session: operation.session.clone() };
            let Taken { kept, next } =
                match self.inspector.inspect(inspection, request, is_needed, watch).await {
                    Inspected::Right(taken) => taken,
                    Inspected::Later => break,
                    Inspected::Wrong => return Err(Stop::WrongBody),
                    Inspected::Dropped => {
                        self.hindered.lock().add_limited(ClientLimit::Checks);
                        return Err(Stop::NoResponse(ClientLimit::Checks.to_string()));
                    }
                };
            operation.values.kept = kept;

            let Some(link) = next else { break };
            target = if page < PAGES_MAX {
                follow(&self.site, &sent_to.to_string(), &link)
            } else {
                Err(not_sent(&format!("the list has more than {PAGES_MAX} pages")))
            };
        }
        Ok(())
    }

    /// A response with an accepted status, and where its request went.
    async fn fetch(
        &self,
        request: &Planned,
        operation: &Operation,
        target: Result<Uri, Failure>,
        watch: &mut Stopwatch<'_>,
    ) -> Result<(Uri, Reply), Stop> {
        let target = target?;
        let reply = timeout(self.timeout, pin!(self.exchange(request, operation, &target, watch))).await;
        let reply = reply.map_err(|_| Stop::NoResponse("timeout".to_owned()))??;
        if request.given.accepts(reply.status) {
            Ok((target, reply))
        } else {
            Err(Stop::Status(reply.status))
        }
    }

    async fn exchange(
        &self,
        request: &Planned,
        operation: &Operation,
        target: &Uri,
        watch: &mut Stopwatch<'_>,
    ) -> Result<Reply, Failure> {
        let _permit = match &self.in_use {
            Some(in_use) => {
                if self.counts_waits && in_use.available_permits() == 0 {
                    self.hindered.lock().hindrances.add(&format!(
                        "a request waited for one of {CONNECTIONS_DEFAULT} connections; raise `http.connections`"
                    ));
                }
                in_use.acquire().await.ok()
            }
            None => None,
        };
        let body_use = if request.reads_body() { BodyUse::Keep } else { BodyUse::Discard };
        let fill = || request.template.fill(&operation.values, target, &operation.cookies);
        let outgoing = watch.without(fill)?;

        // It counts first, because the timeout may end this future at any time.
        request.total.lock().sent += 1;
        let reply = self.pool.exchange(outgoing, &fill, body_use).await;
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

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        let (Failure::NoEffect(kind) | Failure::Unknown(kind)) = failure;
        Self::NoResponse(kind)
    }
}

/// Of a load that sends at given times. With both ends in one process, that is half of the usual limit on open files.
const CONNECTIONS_DEFAULT: u64 = 256;
/// A login is slow on purpose, and a small server, such as that of Python's library, queues only five new connections.
const LOGINS_AT_ONCE: usize = 4;
/// An API refuses a user without a session, and a web page redirects to its form.
const ASK_FOR_LOGIN: [u16; 3] = [401, 302, 303];
/// Links that lead in a circle must not keep a load from ending.
const PAGES_MAX: usize = 1_000;
