//! What the lines of a store share: how a connection is made, and to which host.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::{Client, Config};

use super::facts::Facts;
use super::hosts::{Hosts, Place};
use super::identity::Identity;
use super::line::PATIENCE;
use super::pooler::Pooler;
use super::refusal;
use super::session::{Driver, Session, Trouble};
use super::shortage::Shortage;
use super::sql::{APPLICATION, Settings};
use super::tls::Tls;
use crate::store::contract::{Scope, StoreError};

pub(super) struct Database {
    hosts: Hosts,
    tls: Tls,
    identity: Identity,
    pub(super) shortage: Shortage,
    pub(super) password: Mutex<Option<Password>>,
    /// How often a connection has turned out to be silent. The others then lead to the same dead machine.
    pub(super) silences: watch::Sender<u64>,
    /// Whether a pooler has shown itself.
    is_pooled: AtomicBool,
}

pub(super) type Password = Arc<dyn Fn() -> BoxFuture<'static, Result<String, StoreError>> + Send + Sync>;

/// Why one server has given no session.
struct Failure {
    place: Place,
    error: StoreError,
    is_shortage: bool,
}

impl Database {
    pub(super) fn new(config: Config, tls: Tls) -> Self {
        Self {
            hosts: Hosts::new(config),
            tls,
            identity: Identity::default(),
            shortage: Shortage::default(),
            password: Mutex::default(),
            silences: watch::Sender::new(0),
            is_pooled: false.into(),
        }
    }

    /// Connects to the first server that takes writes and has the store.
    pub(super) async fn connect(&self, settings: Settings) -> Result<Session, Trouble> {
        let password = self.ask_for_password().await.map_err(Trouble::Other)?;

        let mut failures = Vec::new();
        for host in self.hosts.in_order() {
            let places = self.hosts.places(host).await.unwrap_or_else(|error| {
                failures.push(Failure { place: Place { host, address: None }, error, is_shortage: false });
                Vec::new()
            });
            for (place, mut config) in places {
                config.application_name(APPLICATION);
                password.as_ref().map(|password| config.password(password));
                match self.connect_to(place, config, settings).await {
                    Ok(session) => {
                        self.hosts.has_answered(place);
                        return Ok(session);
                    }
                    Err(trouble) => failures.push(self.failure(place, trouble)),
                }
            }
            self.hosts.has_failed(host);
        }
        Err(self.summarise(&failures))
    }

    /// Ends the queries of all lines, unless that has happened since this session was made.
    pub(super) fn replace_all(&self, silent: &Session) {
        self.silences.send_if_modified(|silences| {
            let is_news = *silences == silent.silences;
            if is_news {
                self.hosts.has_fallen_silent(silent.place);
                *silences += 1;
            }
            is_news
        });
    }

    pub(super) fn met_pooler(&self) {
        if !self.is_pooled.swap(true, Relaxed) {
            tracing::info!("PostgreSQL is behind a pooler, so each statement brings its own settings");
        }
    }

    async fn ask_for_password(&self) -> Result<Option<String>, StoreError> {
        let Some(password) = self.password.lock().clone() else { return Ok(None) };
        let late = |_| {
            let limit = PASSWORD_WITHIN.as_secs();
            StoreError::new(format!("the function of `with_password` has not returned within {limit} s"))
        };
        timeout(PASSWORD_WITHIN, password()).await.map_err(late)?.map(Some)
    }

    async fn connect_to(&self, place: Place, config: Config, settings: Settings) -> Result<Session, Trouble> {
        let silences = *self.silences.borrow();
        let known = self.identity.known();
        let patience = self.hosts.patience(place);
        let (client, driver) = self.log_in(config, settings, patience).await?;

        // A pooler that is full accepts the login, and lets the first query wait.
        let is_pooled = self.is_pooled.load(Relaxed);
        let limit = if is_pooled { patience.min(POOLER_PATIENCE) } else { patience };
        let facts =
            timeout(limit, Facts::read(&client)).await.map_err(|_| refusal::of_full_pool(limit))??;

        let admitted = timeout(PATIENCE, self.identity.admit(&client, settings, known, facts.store)).await;
        let guard = admitted.map_err(|_| Trouble::silence(PATIENCE))??;

        let mut pooler = None;
        if is_pooled || !facts.has_settings {
            let compression =
                if facts.wants_lz4 { "; SET LOCAL default_toast_compression = lz4" } else { "" };
            let found = timeout(PATIENCE, Pooler::of(&client, settings.as_transaction() + compression)).await;
            pooler = Some(found.map_err(|_| Trouble::silence(PATIENCE))??);
        }
        Ok(Session::new((client, driver), pooler, guard, place, silences))
    }

    /// A pooler refuses settings at the start of a session, or ignores them.
    async fn log_in(
        &self,
        config: Config,
        settings: Settings,
        patience: Duration,
    ) -> Result<(Client, Driver), Trouble> {
        if !self.is_pooled.load(Relaxed) {
            let mut own = config.clone();
            // The last value of a setting counts.
            let of_user = config.get_options().unwrap_or_default();
            own.options(format!("{KEEPALIVES} {of_user} {}", settings.as_options()));
            match unless_silent(patience, self.dial(own)).await {
                Err(trouble) if is_refusal_of_options(&trouble) => self.met_pooler(),
                dialled => return dialled,
            }
        }
        unless_silent(patience, self.dial(config)).await
    }

    async fn dial(&self, mut config: Config) -> Result<(Client, Driver), Trouble> {
        let connector = self.tls.secure(&mut config);
        match Box::pin(config.connect(connector)).await {
            Ok((client, connection)) => Ok((client, Driver(tokio::spawn(connection)))),
            Err(error) if self.tls.verifies_by_default(&config) => Err(refusal::of_default_mode(error)),
            Err(error) => Err(error.into()),
        }
    }

    fn failure(&self, place: Place, trouble: Trouble) -> Failure {
        let trouble = match self.identity.known() {
            // The database has been dropped.
            Some(known) if trouble.code() == "3D000" => Trouble::Other(StoreError::store_gone(known)),
            _ => refusal::tell_shortage(trouble),
        };
        Failure { place, is_shortage: matches!(trouble, Trouble::Shortage(_)), error: trouble.into() }
    }

    /// One error for all servers.
    fn summarise(&self, failures: &[Failure]) -> Trouble {
        let error = if let [only] = failures {
            only.error.clone()
        } else {
            let texts: Vec<_> =
                failures.iter().map(|it| format!("{}: {}", self.hosts.name_of(it.place), it.error)).collect();
            let text = texts.join("; ");

            // A server often listens on only one address of its name, so a refusal there counts for the host.
            let refuses =
                |host| failures.iter().any(|it| it.place.host == host && it.error.scope == Scope::Lasting);
            if failures.iter().all(|it| refuses(it.place.host)) {
                StoreError::new(text).lasting()
            } else if failures.iter().any(|it| it.error.is_replaced()) {
                StoreError::replaced(text)
            } else {
                StoreError::new(text)
            }
        };
        if failures.iter().any(|it| it.is_shortage) {
            Trouble::Shortage(error)
        } else {
            Trouble::Other(error)
        }
    }
}

/// Gives each round trip of a login this `patience`, so that a distant server is not taken for a silent one.
///
/// The client does not tell how far it is. But a dial has a task to itself, which only the server's answers and this timer wake.
async fn unless_silent<T>(
    patience: Duration,
    login: impl Future<Output = Result<T, Trouble>>,
) -> Result<T, Trouble> {
    let mut login = pin!(login);
    let mut silence = pin!(sleep(patience));
    let end = Instant::now() + patience * ROUND_TRIPS_MAX;
    poll_fn(|poller| {
        if let Poll::Ready(result) = login.as_mut().poll(poller) {
            return Poll::Ready(result);
        }
        if !silence.is_elapsed() {
            silence.as_mut().reset(end.min(Instant::now() + patience));
        }
        silence.as_mut().poll(poller).map(|()| Err(Trouble::silence(patience)))
    })
    .await
}

/// The SQLSTATEs are those of a violation of the protocol, and of a feature that is not supported.
fn is_refusal_of_options(trouble: &Trouble) -> bool {
    matches!(trouble.code(), "08P01" | "0A000") && trouble.message().contains("options")
}

/// The server ends a session whose client has been unreachable for 20 s, whether the session is idle or has sent something. By
/// default that takes two hours, in which the session counts against the limit of connections.
const KEEPALIVES: &str = "-c tcp_keepalives_idle=10 -c tcp_keepalives_interval=2 -c tcp_keepalives_count=5 -c tcp_user_timeout=20000";
/// Those of a login: one for TCP, three for TLS 1.2, and three for a password by SCRAM.
const ROUND_TRIPS_MAX: u32 = 7;
/// A node that is short of connections should say so within the time of a probe.
const POOLER_PATIENCE: Duration = Duration::from_secs(2);
/// Longer than a service for tokens takes. Without a limit, a function that hangs would keep the store from ever dialling again.
const PASSWORD_WITHIN: Duration = Duration::from_secs(10);
