//! Settings as libpq reads them: from a URL or from `key=value` pairs, and otherwise from the `PG*` variables.

use std::collections::BTreeMap;
use std::path::Path;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;

use super::keywords;
use super::tls::Tls;
use crate::store::contract::StoreError;

pub(super) type Pairs = BTreeMap<String, String>;

/// The settings of the client, and those of TLS.
pub(super) fn read(url: &str) -> Result<(Config, Tls), StoreError> {
    let mut pairs = settings(url, |name| std::env::var(name).ok()).map_err(StoreError::new)?;
    let tls = Tls::new(&mut pairs).map_err(StoreError::new)?;

    let quoted = |value: &str| value.replace('\\', "\\\\").replace('\'', "\\'");
    let text: Vec<String> = pairs.iter().map(|(key, value)| format!("{key}='{}'", quoted(value))).collect();
    let config = text.join(" ").parse().map_err(|error| StoreError::of(&error))?;
    Ok((config, tls))
}

fn settings(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Pairs, String> {
    let url = text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://"));
    let mut pairs = url.map_or_else(|| of_pairs(text), of_url)?;

    for (key, name) in VARIABLES {
        if let Some(value) = variable(name) {
            pairs.entry(key.to_owned()).or_insert(value);
        }
    }
    if variable("PGREQUIRESSL").is_some_and(|value| value.starts_with('1')) {
        pairs.entry("sslmode".to_owned()).or_insert_with(|| "require".to_owned());
    }
    pairs.retain(|_, value| !value.is_empty());
    keywords::translate(&mut pairs)?;

    // TLS needs a name. libpq's folder of sockets depends on who has built it.
    let folder = if Path::new(DEBIAN_SOCKETS).is_dir() { DEBIAN_SOCKETS } else { "/tmp" };
    let host = pairs.get("hostaddr").map_or(folder, String::as_str).to_owned();
    pairs.entry("host".to_owned()).or_insert(host);
    Ok(pairs)
}

/// `user:password@host:port,host:port/dbname?key=value&key=value`
fn of_url(url: &str) -> Result<Pairs, String> {
    let (login, url) = url.split_once('@').filter(|(login, _)| !login.contains('/')).unwrap_or(("", url));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (url, query) = url.split_once('?').unwrap_or((url, ""));
    let (places, dbname) = url.split_once('/').unwrap_or((url, ""));

    let mut hosts = Vec::new();
    let mut ports = Vec::new();
    for place in places.split(',') {
        let (host, port) = place.rsplit_once(':').filter(|_| !place.ends_with(']')).unwrap_or((place, ""));
        hosts.push(host.trim_matches(['[', ']']));
        ports.push(port);
    }
    let hosts = hosts.join(",");
    let ports = ports.join(",");

    let mut all =
        vec![("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", dbname)];
    all.retain(|(_, value)| !value.is_empty());
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        all.push(pair.split_once('=').ok_or("a parameter of the URL has no `=`")?);
    }

    let decode = |text| {
        percent_decode_str(text)
            .decode_utf8()
            .map_err(|_| "the URL has an escape that is not UTF-8".to_owned())
    };
    all.into_iter()
        .map(|(key, value)| Ok(keywords::modern(checked(&decode(key)?)?, decode(value)?.into_owned())))
        .collect()
}

/// `key=value key = 'it\'s quoted'`
fn of_pairs(mut text: &str) -> Result<Pairs, String> {
    let mut pairs = Pairs::new();
    while !text.trim().is_empty() {
        let (key, rest) =
            text.split_once('=').ok_or("the settings are neither a URL nor `key=value` pairs")?;
        let rest = rest.trim_start();
        let is_quoted = rest.starts_with('\'');

        let mut value = String::new();
        let mut letters = rest[usize::from(is_quoted)..].chars();
        loop {
            match letters.next() {
                None if is_quoted => return Err("a quote in the settings is not closed".to_owned()),
                Some('\\') => value.extend(letters.next()),
                Some('\'') if is_quoted => break,
                Some(letter) if is_quoted || !letter.is_whitespace() => value.push(letter),
                _ => break,
            }
        }
        pairs.extend([keywords::modern(checked(key.trim())?, value)]);
        text = letters.as_str();
    }
    Ok(pairs)
}

fn checked(key: &str) -> Result<String, String> {
    let is_name = !key.is_empty() && key.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_');
    is_name.then(|| key.to_owned()).ok_or_else(|| "a setting has a malformed name".to_owned())
}

const DEBIAN_SOCKETS: &str = "/var/run/postgresql";
const VARIABLES: [(&str, &str); 27] = [
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("options", "PGOPTIONS"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslsni", "PGSSLSNI"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("gssencmode", "PGGSSENCMODE"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("service", "PGSERVICE"),
    ("passfile", "PGPASSFILE"),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        let variable = |name: &str| ["PGHOST", "PGSSLMODE"].contains(&name).then(|| name.to_lowercase());
        let pairs = settings(text, variable)?.into_iter().map(|(key, value)| format!("{key}={value}"));
        Ok(pairs.collect::<Vec<_>>().join("|"))
    }

    #[test]
    fn the_text_comes_before_the_variables() {
        for (text, expected) in [
            ("", "host=pghost|sslmode=pgsslmode"),
            ("postgres:///shop", "dbname=shop|host=pghost|sslmode=pgsslmode"),
            (
                "postgresql://u:p%40?@a:1,[::1]/d?sslmode=require",
                "dbname=d|host=a,::1|password=p@?|port=1,|sslmode=require|user=u",
            ),
            (r"host = a password='it\'s so' sslmode=disable", "host=a|password=it's so|sslmode=disable"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_mistake_is_refused_without_the_password() {
        for text in [
            "secret",
            "password='secret",
            "password=a secret b=c",
            "postgres://u:secret@a?x",
            "service=secret",
        ] {
            assert!(read(text).is_err_and(|error| !error.contains("secret")), "{text}");
        }
    }
}
