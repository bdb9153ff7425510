//! Authorizes requests.
//!
//! The page starts programs. So other web sites must not reach it through the user's browser: neither with a form, nor
//! with a name of theirs that resolves to loopback.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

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
    token: Option<String>,
}

impl Guard {
    pub(crate) fn new(addr: SocketAddr, operates: bool) -> io::Result<Self> {
        let random = ring::rand::generate(&ring::rand::SystemRandom::new())
            .map_err(|_| io::Error::other("no random numbers"))?;
        let token = (operates || !addr.ip().is_loopback())
            .then(|| format!("{:032x}", u128::from_le_bytes(random.expose())));
        Ok(Self { token })
    }

    /// The path below which everything is served.
    pub(crate) fn root(&self) -> String {
        self.token.as_ref().map_or_else(|| "/".to_owned(), |token| format!("/{token}/"))
    }

    /// The response to a request that may not go on.
    fn intercept(&self, request: &Request) -> Option<Response> {
        let header = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
        let refuse = |why: &'static str| Some((StatusCode::FORBIDDEN, why).into_response());
        let host = header(HOST.as_str()).unwrap_or_default();
        let is_embedded = matches!(header("sec-fetch-site"), Some("cross-site" | "same-site"))
            && header("sec-fetch-dest") != Some("document");
        if is_embedded
            || header(ORIGIN.as_str())
                .is_some_and(|origin| origin.split_once("://").is_none_or(|(_, from)| from != host))
        {
            return refuse("Requests from other sites are refused.");
        }
        let Some(token) = &self.token else {
            return if is_loopback(host) {
                None
            } else {
                refuse("Use the address that `regatta ui` has printed.")
            };
        };
        // Comparing hashes takes a time that says nothing about the token.
        let is_token = |text: &str| {
            digest(&SHA256, text.as_bytes()).as_ref() == digest(&SHA256, token.as_bytes()).as_ref()
        };
        if request.uri().path().split('/').nth(1).is_some_and(is_token) {
            None
        } else {
            refuse("Use the address with the token that `regatta ui` has printed.")
        }
    }
}

fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    authority.host() == "localhost"
        || authority.host().trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

pub(crate) async fn check(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    match guard.intercept(&request) {
        Some(response) => response,
        None => ([(CONTENT_SECURITY_POLICY, POLICY), (CACHE_CONTROL, "no-store")], next.run(request).await)
            .into_response(),
    }
}
