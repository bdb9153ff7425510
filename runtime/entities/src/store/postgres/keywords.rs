//! The settings of libpq that tokio-postgres lacks. Each is translated, ignored because it changes nothing here, or refused.
//!
//! A setting that protects the connection is never ignored.

use super::libpq::Pairs;

/// Leaves only what the client or [`tls`](super::tls) reads.
pub(super) fn translate(pairs: &mut Pairs) -> Result<(), String> {
    for (key, harmless, remedy) in UNSUPPORTED {
        if pairs.remove(key).is_some_and(|value| !harmless.contains(&value.as_str())) {
            return Err(format!(
                "the setting `{key}` is not supported; remove it, or its `PG` variable{remedy}"
            ));
        }
    }
    pairs.retain(|key, _| !IGNORED.contains(&key.as_str()));

    if let Some(count) = pairs.remove("keepalives_count") {
        pairs.insert("keepalives_retries".to_owned(), count);
    }
    // The store always takes a server that accepts writes.
    pairs.retain(|key, value| {
        key != "target_session_attrs" || !["primary", "prefer-standby"].contains(&value.as_str())
    });
    Ok(())
}

/// The setting that a pair of the text stands for: libpq reads two older forms as an `sslmode`.
pub(super) fn modern(key: String, value: String) -> (String, String) {
    let mode = match key.as_str() {
        "ssl" if value == "true" => "require",
        "requiressl" if value.starts_with('1') => "require",
        "requiressl" => "prefer",
        _ => return (key, value),
    };
    ("sslmode".to_owned(), mode.to_owned())
}

/// Each with the values that ask for nothing, and with what to do instead.
const UNSUPPORTED: [(&str, &[&str], &str); 9] = [
    ("gssencmode", &["disable", "prefer"], ", and use `sslmode=verify-full`"),
    ("min_protocol_version", &["3.0"], ""),
    ("passfile", &[], ", and set PGPASSWORD"),
    ("require_auth", &[], ", and use `channel_binding=require`, which allows only scram-sha-256"),
    ("requirepeer", &[], ""),
    ("service", &[], ""),
    ("sslcrl", &[], ""),
    ("sslcrldir", &[], ""),
    ("sslpassword", &[], ", and decrypt the key"),
];

/// The store names itself and speaks UTF-8. It has no Kerberos and no compression, and uses the oldest protocol.
const IGNORED: [&str; 7] = [
    "client_encoding",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "max_protocol_version",
    "sslcompression",
];
