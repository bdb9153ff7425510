//! What the lines of a store share: how a connection is made, and to which host.

use std::any::TypeId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config, Error, NoTls, Socket};

use super::hosts::{self, Hosts};
use super::session::{Driver, Session, Trouble};
use super::sql::{APPLICATION, Settings};
use crate::store::contract::{Scope, StoreError};

pub(super) struct Database {
    hosts: Hosts,
    dial: Dial,
    has_tls: bool,
    pub(super) password: Mutex<Option<Password>>,
    /// How often a connection has turned out to be silent. The others then lead to the same dead machine.
    pub(super) silences: watch::Sender<u64>,
    /// Whether a pooler has shown itself.
    is_pooled: AtomicBool,
    has_warned_of_plain_text: AtomicBool,
}

/// Connects to a host, with TLS of any type.
type Dial = Box<dyn Fn(Config) -> BoxFuture<'static, Result<(Client, Driver), Error>> + Send + Sync>;

pub(super) type Password = Arc<dyn Fn() -> BoxFuture<'static, Result<String, StoreError>> + Send + Sync>;

impl Database {
    pub(super) fn new<T>(config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send + TlsConnect<Socket, Future: Send>>,
        T: Clone + Send + Sync + 'static,
    {
        let dial: Dial = Box::new(move |config| {
            let tls = tls.clone();
            Box::pin(async move {
                let (client, connection) = config.connect(tls).await?;
                Ok((client, Driver(tokio::spawn(connection))))
            })
        });
        Self {
            hosts: Hosts::new(config),
            dial,
            has_tls: TypeId::of::<T>() != TypeId::of::<NoTls>(),
            password: Mutex::default(),
            silences: watch::Sender::new(0),
            is_pooled: false.into(),
            has_warned_of_plain_text: false.into(),
        }
    }

    /// Connects to the first host that takes writes.
    pub(super) async fn connect(&self, settings: Settings) -> Result<Session, StoreError> {
        let password = self.password.lock().clone();
        let password = match password {
            Some(password) => Some(password().await?),
            None => None,
        };

        let mut errors = Vec::new();
        let mut is_lasting = true;
        for (host, config) in self.hosts.in_order() {
            let mut config = config.clone();
            config.application_name(APPLICATION);
            password.as_ref().map(|password| config.password(password));

            let attempt = self.connect_to(host, &config, settings);
            let Some(patience) = self.hosts.patience() else { return Ok(attempt.await?) };
            let error = match timeout(patience, attempt).await {
                Ok(Ok(session)) => {
                    self.hosts.has_answered(host);
                    return Ok(session);
                }
                Ok(Err(trouble)) => StoreError::from(trouble),
                Err(_) => StoreError::new(format!("no answer within {} s", patience.as_secs_f32())),
            };
            self.hosts.has_failed(host);
            is_lasting &= error.scope == Scope::Lasting;
            errors.push(format!("{}: {error}", hosts::name(&config)));
        }
        let error = StoreError::new(errors.join("; "));
        Err(if is_lasting { error.lasting() } else { error })
    }

    /// Ends the queries of all lines, unless that has happened since this session was made.
    pub(super) fn replace_all(&self, silent: &Session) {
        self.silences.send_if_modified(|silences| {
            let is_news = *silences == silent.silences;
            if is_news {
                self.hosts.has_failed(silent.host);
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

    /// A pooler refuses settings at the start of a session, or ignores them.
    async fn connect_to(&self, host: usize, config: &Config, settings: Settings) -> Result<Session, Trouble> {
        let silences = *self.silences.borrow();
        if !self.is_pooled.load(Relaxed) {
            let mut own = config.clone();
            own.options(format!("{} {}", config.get_options().unwrap_or_default(), settings.as_options()));
            match self.dial(own).await {
                Ok(dialled) => return Session::begin(dialled, settings, true, host, silences).await,
                Err(trouble) if is_refusal_of_options(&trouble) => self.met_pooler(),
                Err(trouble) => return Err(trouble),
            }
        }
        Session::begin(self.dial(config.clone()).await?, settings, false, host, silences).await
    }

    /// With `sslmode=prefer`, the client would go on without TLS and not tell.
    async fn dial(&self, mut config: Config) -> Result<(Client, Driver), Trouble> {
        // As in libpq.
        if matches!(config.get_hosts(), [Host::Unix(_)]) && config.get_hostaddrs().is_empty() {
            config.ssl_mode(SslMode::Disable);
        }

        if self.has_tls && config.get_ssl_mode() == SslMode::Prefer {
            match (self.dial)(config.ssl_mode(SslMode::Require).clone()).await {
                Err(error) if StoreError::of(&error).to_string().ends_with("server does not support TLS") => {
                }
                dialled => return Ok(dialled?),
            }
            if !self.has_warned_of_plain_text.swap(true, Relaxed) {
                let host = hosts::name(&config);
                tracing::warn!(
                    host,
                    "PostgreSQL offers no TLS, so the store uses plain text; set `sslmode` to forbid that or to allow it"
                );
            }
            config.ssl_mode(SslMode::Disable);
        }
        Ok((self.dial)(config).await?)
    }
}

/// The SQLSTATEs are those of a violation of the protocol, and of a feature that is not supported.
fn is_refusal_of_options(trouble: &Trouble) -> bool {
    let Trouble::Server(error) = trouble else { return false };
    matches!(trouble.code(), "08P01" | "0A000")
        && error.as_db_error().is_some_and(|error| error.message().contains("options"))
}
