//! Authorizes requests.
//!
//! The page starts programs, and may hold an operator's certificate. So each request needs the token, which neither the other
//! users of the machine nor other web sites know.

use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, io};

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ring::digest::{SHA256, digest};

const POLICY: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; form-action 'self'; frame-ancestors 'none'";

pub(crate) struct Guard {
    /// The first segment of every path. A cookie would also be sent to the other servers of the host.
    token: String,
    origin: Option<Origin>,
}

/// Scheme, host and port of a proxy, as a browser writes them in the header `Origin`.
#[derive(Debug, Clone)]
pub(crate) struct Origin(String);

impl FromStr for Origin {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim_end_matches('/').to_ascii_lowercase();
        let (authority, default_port) = match text.split_once("://") {
            Some(("http", authority)) => (authority, ":80"),
            Some(("https", authority)) => (authority, ":443"),
            _ => return Err("it begins with http:// or https://"),
        };

        if authority.contains('@') || authority.parse::<Authority>().is_err() {
            return Err("write only scheme, host and port, as in https://dash.example.org:8443");
        }
        Ok(Self(text.strip_suffix(default_port).unwrap_or(&text).to_owned()))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Guard {
    pub(crate) fn new(origin: Option<Origin>) -> io::Result<Self> {
        let random = ring::rand::generate(&ring::rand::SystemRandom::new())
            .map_err(|_| io::Error::other("no random numbers"))?;
        let token = format!("{:032x}", u128::from_le_bytes(random.expose()));
        Ok(Self { token, origin })
    }

    /// The path below which everything is served.
    pub(crate) fn root(&self) -> String {
        format!("/{}/", self.token)
    }

    /// The response to a request that may not go on.
    fn intercept(&self, request: &Request) -> Option<Response> {
        let header = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
        let refuse = |why: &'static str| Some((StatusCode::FORBIDDEN, why).into_response());
        let host = header(HOST.as_str()).unwrap_or_default();
        let is_embedded = matches!(header("sec-fetch-site"), Some("cross-site" | "same-site"))
            && header("sec-fetch-dest") != Some("document");
        if is_embedded {
            return refuse("Requests from other sites are refused.");
        }

        // A proxy changes `Host`. Then the browser's own word counts, which it gives over HTTPS, or `--origin`.
        let is_own = |origin: &str| {
            origin.split_once("://").is_some_and(|(_, from)| from == host)
                || header("sec-fetch-site") == Some("same-origin")
                || self.origin.as_ref().is_some_and(|own| own.0 == origin)
        };
        if !header(ORIGIN.as_str()).is_none_or(is_own) {
            return refuse(
                "Requests from other sites are refused. Behind a proxy, give `regatta ui` its --origin.",
            );
        }

        // Comparing hashes takes a time that says nothing about the token.
        let is_token = |text: &str| {
            digest(&SHA256, text.as_bytes()).as_ref() == digest(&SHA256, self.token.as_bytes()).as_ref()
        };
        if request.uri().path().split('/').nth(1).is_some_and(is_token) {
            None
        } else {
            refuse("Open the address that `regatta ui` has printed. Each start has a new token.")
        }
    }
}

pub(crate) async fn check(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    match guard.intercept(&request) {
        Some(response) => response,
        None => ([(CONTENT_SECURITY_POLICY, POLICY), (CACHE_CONTROL, "no-store")], next.run(request).await)
            .into_response(),
    }
}
