//! The address of a server that is no node of the run.
//!
//! The crate `http` reads the scheme and the authority. The path is cut off first, because it may have placeholders and spaces.

use std::net::Ipv6Addr;
use std::str::FromStr;

use http::Uri;
use http::uri::Scheme;
use thiserror::Error;

/// A URL with the scheme `http` or `https`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Url {
    /// Whether the scheme is `https`.
    pub is_https: bool,
    /// The host and the port as they are written, for the header `Host`.
    pub authority: String,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The port; by default that of the scheme.
    pub port: u16,
    /// The path, with its query. It begins with `/`.
    pub path: String,
}

/// Why a text is no [`Url`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum UrlError {
    /// It has another scheme, or no scheme.
    #[error("a URL must begin with `http://` or `https://`")]
    Scheme,
    /// It has a user's name or a password.
    #[error("a password in a URL would be stored with the results; use a header with `{{{{env.NAME}}}}`")]
    Credentials,
    /// Its host is missing or malformed.
    #[error("the host of a URL must be a name in ASCII or an IP address, without placeholders")]
    Host,
    /// Its port is malformed.
    #[error("the port of a URL must be from 1 to 65535")]
    Port,
}

impl FromStr for Url {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let (_, rest) = text.split_once("://").ok_or(UrlError::Scheme)?;
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err(UrlError::Credentials);
        }

        let origin: Uri = text[..text.len() - path.len()].parse().map_err(|_| UrlError::Host)?;
        let (is_https, usual_port) = match origin.scheme() {
            Some(scheme) if *scheme == Scheme::HTTP => (false, 80),
            Some(scheme) if *scheme == Scheme::HTTPS => (true, 443),
            _ => return Err(UrlError::Scheme),
        };

        // `Uri` takes a malformed port for a missing port, and allows hosts that no resolver knows.
        let host = origin.host().ok_or(UrlError::Host)?;
        let port = match authority.strip_prefix(host) {
            Some("") => usual_port,
            Some(port) if port.starts_with(':') => {
                origin.port_u16().filter(|port| *port > 0).ok_or(UrlError::Port)?
            }
            _ => return Err(UrlError::Host),
        };
        let host = resolvable(host).ok_or(UrlError::Host)?;

        let path = format!("/{}", path.strip_prefix('/').unwrap_or(path));
        Ok(Self { is_https, authority: authority.to_owned(), host: host.to_owned(), port, path })
    }
}

/// A name, or an IP address without its brackets.
fn resolvable(host: &str) -> Option<&str> {
    if let Some(address) = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return address.parse::<Ipv6Addr>().is_ok().then_some(address);
    }
    let is_name = host.starts_with(char::is_alphanumeric)
        && host.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
    is_name.then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_split_or_refused() {
        for (text, expected) in [
            ("HTTPS://shop.test", Ok("shop.test 443 /")),
            ("http://[::1]?to=a@b", Ok("::1 80 /?to=a@b")),
            ("http://[::1]:81/a:b", Ok("::1 81 /a:b")),
            ("http://shop.test/{{row.a}} é", Ok("shop.test 80 /{{row.a}} é")),
            ("ftp://shop.test", Err(UrlError::Scheme)),
            ("http://[::1]x:81", Err(UrlError::Host)),
            ("http://shop.test:", Err(UrlError::Port)),
            ("shop.test/a", Err(UrlError::Scheme)),
            ("http://ann:secret@shop.test", Err(UrlError::Credentials)),
            ("http://{{env.HOST}}/", Err(UrlError::Host)),
            ("http://../", Err(UrlError::Host)),
            ("http://shop.test:65536", Err(UrlError::Port)),
        ] {
            let parts = text.parse().map(|url: Url| format!("{} {} {}", url.host, url.port, url.path));
            assert_eq!(parts, expected.map(str::to_owned), "{text}");
        }
    }
}
