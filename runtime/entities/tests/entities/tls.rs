//! PostgreSQL with TLS.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use regatta_entities::HostError;
use regatta_entities::store::{Postgres, Store};

use super::databases::on;
use super::postgres::Server;
use super::processes::Load;
use super::world::{LONG, SHARDS, alone, host, run, until};

/// Makes two roots, and certificates for `localhost` and for the role from the one that is called `right`.
fn make_certificates(server: &Server) {
    let script = r#"
        new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
        for root in right wrong; do $new -subj /CN=$root -keyout $root.key -out $root.crt; done
        $new -subj /CN=db -CA right.crt -CAkey right.key -keyout data/server.key -out data/server.crt \
            -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE
        $new -subj /CN=test -CA right.crt -CAkey right.key -keyout client.key -out client.crt -addext basicConstraints=CA:FALSE"#;
    let output =
        Command::new("sh").args(["-ec", script]).current_dir(server.folder()).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");

    let (key, owner) =
        (server.folder().join("data/server.key"), server.folder().metadata().expect("a folder").uid());
    std::os::unix::fs::chown(&key, Some(owner), None).expect("it is ours");
    fs::set_permissions(key, PermissionsExt::from_mode(0o600)).expect("it is ours");
}

/// Lets the server demand TLS and this method of authentication. Returns its port.
fn restart_with_tls(server: &Server, method: &str) -> u16 {
    server.crash();
    make_certificates(server);
    fs::write(server.folder().join("data/pg_hba.conf"), format!("hostssl all all 127.0.0.1/32 {method}"))
        .expect("it is written");

    let port = free_port();
    server.resume_with(&format!(
        "-c listen_addresses=127.0.0.1 -c ssl=on -c ssl_ca_file=../right.crt -p {port}"
    ));
    port
}

pub(super) fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port").port()
}

#[test]
#[ignore = "needs PostgreSQL and openssl"]
fn a_server_that_demands_tls_and_a_password_works_and_a_wrong_root_or_name_is_refused() {
    let server = Server::start();
    server.sql("SET password_encryption = 'scram-sha-256'; ALTER ROLE test PASSWORD 'token'");
    let port = restart_with_tls(&server, "scram-sha-256");

    let store = |host: &str, mode: &str, root: &str| {
        let root = if root.is_empty() {
            String::new()
        } else {
            format!("&sslrootcert={}/{root}.crt", server.folder().display())
        };
        Postgres::configure(&format!(
            "postgres://test:token@{host}:{port}/postgres?hostaddr=127.0.0.1&sslmode={mode}{root}"
        ))
    };
    run(async {
        for (host, mode, root, refusal) in [
            ("db", "prefer", "", None),
            ("db", "require", "", None),
            ("db", "verify-ca", "right", None),
            ("db", "verify-full", "right", Some("not valid for name")),
            ("localhost", "verify-full", "wrong", Some("UnknownIssuer")),
            ("localhost", "require", "wrong", Some("UnknownIssuer")),
            ("localhost", "disable", "", Some("no pg_hba.conf entry")),
        ] {
            let error = store(host, mode, root)
                .expect("settings")
                .open("cart", 8)
                .await
                .err()
                .map(|error| error.to_string());
            assert_eq!(error.is_some(), refusal.is_some(), "{mode}: {error:?}");
            assert!(
                error.as_deref().unwrap_or_default().contains(refusal.unwrap_or_default()),
                "{mode}: {error:?}"
            );
        }
        assert!(
            store("localhost", "verify-ca", "")
                .is_err_and(|error| error.to_string().contains("set `sslrootcert`"))
        );

        // The first token is wrong, which no wait mends.
        let asked = Arc::new(AtomicU64::new(0));
        let token = move || {
            std::future::ready(Ok(
                if asked.fetch_add(1, Ordering::SeqCst) == 0 { "old" } else { "token" }.to_owned()
            ))
        };
        let store = store("localhost", "verify-full", "right").expect("settings").with_password(token);
        let node = alone();
        let refused =
            on(store.clone()).start_timeout(10 * LONG).host(&node).await.expect_err("it is refused");
        assert!(
            matches!(&refused, HostError::Store(error) if error.to_string().contains("password")),
            "{refused}"
        );

        until(async || store.open("tally", SHARDS).await.is_ok()).await;
        host(on(store), &node).await;
        Load::start(node.runtime()).finish().await;
    });
}

#[test]
#[ignore = "needs PostgreSQL and openssl"]
fn the_variables_of_libpq_give_a_client_certificate_and_the_roots_of_the_system() {
    let server = Server::start();
    let port = restart_with_tls(&server, "cert");
    // The variables belong to a whole program, so the command connects. The store is empty, and says so once it is reached.
    let export = |system_root: &str, client: &[(&str, &str)]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta-store"));
        command.args(["export", "host=localhost hostaddr=127.0.0.1", "cart", "cart.jsonl"]);
        command.current_dir(server.folder()).env_clear().envs(client.iter().copied());
        command.envs([("PGUSER", "test"), ("PGDATABASE", "postgres"), ("PGPORT", &port.to_string())]);
        command.envs([("PGSSLROOTCERT", "system"), ("SSL_CERT_FILE", system_root)]);
        String::from_utf8(command.output().expect("it runs").stderr).expect("text")
    };

    let client = [("PGSSLCERT", "client.crt"), ("PGSSLKEY", "client.key")];
    for (said, wanted) in [
        (export("right.crt", &client), "the store has no `cart`"),
        (export("right.crt", &[]), "requires a valid client certificate"),
        (export("wrong.crt", &client), "UnknownIssuer"),
    ] {
        assert!(said.contains(wanted), "{said}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn plain_text_in_place_of_preferred_tls_is_logged_once_and_required_tls_fails() {
    let server = Server::start();
    server.crash();
    let port = free_port();
    server.resume_with(&format!("-c listen_addresses=127.0.0.1 -p {port}"));
    let store = |mode: &str| {
        Postgres::configure(&format!("postgres://test@127.0.0.1:{port}/postgres?sslmode={mode}"))
            .expect("settings")
    };

    let log = tempfile::NamedTempFile::new().expect("a file");
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().expect("it opens")).finish();
    let _logs = tracing::subscriber::set_default(subscriber);
    run(async {
        let refused = store("require").open("cart", 8).await.expect_err("there is no TLS");
        assert!(refused.to_string().contains("does not support TLS"), "{refused}");

        let lenient = store("prefer");
        lenient.open("cart", 8).await.expect("it opens");
        assert_eq!(lenient.load("cart", 0, "k").await, Ok(None));
    });
    let log = fs::read_to_string(log).expect("it is text");
    assert_eq!(log.matches("so the store uses plain text").count(), 1, "{log}");
}
