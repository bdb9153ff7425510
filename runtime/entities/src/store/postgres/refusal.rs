//! The remedies for the refusals of a server, and which of them no wait cures. A node that gets such an error at its start ends with
//! the remedy, instead of trying for ever.

use std::error::Error as _;
use std::time::Duration;

use rustls::CertificateError::{
    Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet, NotValidYetContext,
    UnknownIssuer,
};
use rustls::{AlertDescription, Error as Tls};
use tokio_postgres::Error;

use super::session::Trouble;
use super::sql::ROW_UNCHANGED;
use crate::store::contract::{Scope, StoreError};

pub(super) fn explain(error: &Error) -> StoreError {
    let plain = StoreError::of(error);
    let remedy = match error.code() {
        Some(state) => of_server(state.code()),
        None => of_tls(error).or_else(|| of_client(&plain.to_string())),
    };
    match remedy {
        Some(remedy) => StoreError::new(format!("{plain}; {remedy}")).lasting(),
        None => plain,
    }
}

/// The failure of a dial that has verified the server by default. The user may not expect that, because psql does not verify.
pub(super) fn of_default_mode(error: Error) -> Trouble {
    let is_unverified = matches!(tls_error(&error), Some(Tls::InvalidCertificate(_)))
        || error.source().is_some_and(|cause| cause.to_string() == NO_TLS);
    let explained = explain(&error);
    if !is_unverified || explained.scope != Scope::Lasting {
        return error.into();
    }
    Trouble::Other(StoreError::new(format!("{explained} ({DEFAULT_MODE})")).lasting())
}

/// Tells apart the failure of a commit that only some of its rows may have caused.
pub(super) fn of_commit(trouble: Trouble) -> StoreError {
    if trouble.message().contains(ROW_UNCHANGED) {
        StoreError::row_unchanged()
    } else if trouble.is_of_a_row() {
        // The details would show the row, and so a user's state.
        StoreError::new(trouble.message()).because_of_some_rows()
    } else {
        trouble.into()
    }
}

/// Tells apart a refusal for lack of room, and leaves any other failure as it is.
pub(super) fn tell_shortage(trouble: Trouble) -> Trouble {
    let limit = match trouble.code() {
        "53300" => "`max_connections`, or the `CONNECTION LIMIT` of the role or the database",
        "08P01" if trouble.message().contains("max_client_conn") => "the pooler's `max_client_conn`",
        _ => return trouble,
    };
    Trouble::Shortage(StoreError::new(format!(
        "{}; {NEEDED}, so raise {limit}, or run fewer nodes",
        StoreError::from(trouble)
    )))
}

/// The failure of a session whose first query has waited this long.
pub(super) fn of_full_pool(waited: Duration) -> Trouble {
    Trouble::Shortage(StoreError::new(format!(
        "the server has accepted the login but answered no query within {} s, as a pooler does whose pool is full; {NEEDED}, \
         so raise its `default_pool_size`, or set `pool_mode = transaction`",
        waited.as_secs_f32()
    )))
}

const NO_TLS: &str = "server does not support TLS";
const DEFAULT_MODE: &str =
    "beyond loopback, `sslmode` defaults to `verify-full`, and `sslrootcert` to the roots of the system";
const NEEDED: &str = "each node needs 4 connections, and uses about 7 when it is busy";

/// By SQLSTATE.
fn of_server(state: &str) -> Option<&'static str> {
    Some(match state {
        "28000" | "28P01" => "check the user, its password or certificate, and pg_hba.conf",
        "3D000" => "create the database, or correct its name",
        "3F000" => "create a schema in the `search_path` of the user",
        "42501" => "grant that to the user",
        _ => return None,
    })
}

/// tokio-postgres tells the kind of an error only in its text.
fn of_client(text: &str) -> Option<&'static str> {
    let remedies = [
        (NO_TLS, "turn `ssl` on in PostgreSQL, or set `sslmode=disable` if you trust the network"),
        ("password missing", "add it to the URL, or set PGPASSWORD"),
        ("channel binding", "use TLS and the method scram-sha-256, or lower `channel_binding`"),
        ("unsupported authentication method", "use scram-sha-256 or a client certificate in pg_hba.conf"),
        ("invalid configuration", "correct the settings"),
    ];
    remedies.into_iter().find(|(cause, _)| text.contains(cause)).map(|(_, remedy)| remedy)
}

fn of_tls(error: &Error) -> Option<&'static str> {
    Some(match tls_error(error)? {
        Tls::InvalidCertificate(NotValidYet | NotValidYetContext { .. })
        | Tls::AlertReceived(AlertDescription::InternalError | AlertDescription::CloseNotify) => return None,
        Tls::InvalidCertificate(Expired | ExpiredContext { .. }) => {
            "renew the server's certificate, or correct this machine's clock"
        }
        Tls::InvalidCertificate(UnknownIssuer) => {
            "set `sslrootcert` to the CA that has signed the server's certificate"
        }
        Tls::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "connect by a name that the certificate has, or use `sslmode=verify-ca`"
        }
        Tls::InvalidCertificate(_) => {
            "set `sslrootcert` to the CA of the server's certificate, which must have version 3 and be no CA itself, or to a self-signed one"
        }
        Tls::AlertReceived(AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion)
        | Tls::PeerIncompatible(_) => {
            "the server needs TLS 1.2 or 1.3, and a key of RSA with at least 2048 bits, P-256, P-384 or Ed25519"
        }
        Tls::AlertReceived(_) => {
            "check that the server's `ssl_ca_file` has the CA of `sslcert`, and that both are valid"
        }
        _ => return None,
    })
}

fn tls_error(error: &Error) -> Option<&Tls> {
    let io: &std::io::Error = error.source()?.downcast_ref()?;
    io.get_ref()?.downcast_ref()
}
