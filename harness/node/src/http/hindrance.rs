//! How a pool tells a load that a request did not take the straight way.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

/// What has hindered a request. As text, it follows the name of the server.
pub(crate) enum Hindrance<'a> {
    /// The request went to another server. This one has failed so, or has not connected in time.
    PassedOver(Option<&'a io::Error>),
    ManyConnections,
    SentAgain,
    /// The request has failed for want of a connection.
    Limited(ClientLimit),
}

/// A reason for a failed request that lies with the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ClientLimit {
    #[error("the client has too many open files; raise `ulimit -n`")]
    Files,
    #[error("the client has run out of ports; keep connections open, or send from more nodes")]
    Ports,
    #[error("the checks of the bodies cannot keep up; lower the rate, or check less of a body")]
    Checks,
}

/// Gets the address of the server that a request was meant for, and what has hindered it.
pub(crate) type OnHindrance = Arc<dyn Fn(SocketAddr, Hindrance<'_>) + Send + Sync>;

tokio::task_local! {
    /// A load sets this around each request, so it also hears of a pool that a function of the suite has made.
    pub(crate) static ON_HINDRANCE: OnHindrance;
}

impl Hindrance<'_> {
    /// Tells the load that makes the request, if there is one.
    pub(super) fn report(self, server: SocketAddr) {
        let _outside_a_load = ON_HINDRANCE.try_with(|count| count(server, self));
    }
}

impl fmt::Display for Hindrance<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PassedOver(error) => write!(f, "was passed over: {}", why_passed_over(*error)),
            Self::ManyConnections => {
                f.write_str("needed yet another connection, which slows the client as its ports run low")
            }
            Self::SentAgain => f.write_str("closed an idle connection, so a request was sent again"),
            Self::Limited(limit) => write!(f, "was not asked: {limit}"),
        }
    }
}

impl ClientLimit {
    pub(super) fn of(error: &io::Error) -> Option<Self> {
        match error.raw_os_error()? {
            libc::EMFILE | libc::ENFILE => Some(Self::Files),
            libc::EADDRNOTAVAIL => Some(Self::Ports),
            _ => None,
        }
    }
}

pub(super) fn why_passed_over(error: Option<&io::Error>) -> String {
    error.map_or_else(|| "no connection in time".to_owned(), reason)
}

/// Why there is no connection. The kind of an error would not do, because many errors have the kind "uncategorized".
pub(super) fn reason(error: &io::Error) -> String {
    if let Some(limit) = ClientLimit::of(error) {
        return limit.to_string();
    }
    // The number differs between systems.
    let text = error.to_string().to_lowercase();
    text.split_once(" (os error").map_or(&*text, |(words, _)| words).to_owned()
}
