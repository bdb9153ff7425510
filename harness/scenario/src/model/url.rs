//! The address of a server that is no node of the run.

use std::net::Ipv6Addr;
use std::str::FromStr;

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
        let (scheme, rest) = text.split_once("://").ok_or(UrlError::Scheme)?;
        let (is_https, usual_port) = match &*scheme.to_ascii_lowercase() {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return Err(UrlError::Scheme),
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err(UrlError::Credentials);
        }

        let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok().filter(|port| *port > 0).ok_or(UrlError::Port)?),
            None => (authority, usual_port),
        };
        let is_name = host.starts_with(char::is_alphanumeric)
            && host.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
        let host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(address) if address.parse::<Ipv6Addr>().is_ok() => address,
            None if is_name => host,
            _ => return Err(UrlError::Host),
        };

        let path = format!("/{}", path.strip_prefix('/').unwrap_or(path));
        Ok(Self { is_https, authority: authority.to_owned(), host: host.to_owned(), port, path })
    }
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
