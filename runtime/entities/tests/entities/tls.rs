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

/// Makes two roots, and certificates for `localhost` with `db.test`, and for the role from the one that is called `right`.
fn make_certificates(server: &Server) {
    let script = r#"
        new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
        for root in right wrong; do $new -subj /CN=$root -keyout $root.key -out $root.crt; done
        $new -subj /CN=db -CA right.crt -CAkey right.key -keyout data/server.key -out data/server.crt \
            -addext subjectAltName=DNS:localhost,DNS:db.test -addext basicConstraints=CA:FALSE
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
        Postgres::new(&format!(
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
        let refused = on(store.clone())
            .set(|it| it.start_timeout(10 * LONG))
            .host(&node)
            .await
            .expect_err("it is refused");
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

/// It runs itself again in a network of its own, where this machine also has an address that is not loopback.
#[test]
#[ignore = "needs PostgreSQL, openssl, ip, and the right to make a network namespace"]
fn beyond_loopback_a_server_is_verified_unless_the_user_has_chosen_a_mode() {
    if std::env::var_os("HAS_OWN_NETWORK").is_none() {
        let hosts = tempfile::NamedTempFile::new().expect("a file");
        let names = "127.0.0.1 localhost\n10.99.0.1 db.test localhost.test 127.0.0.1.test db.localhost\n";
        fs::write(&hosts, names).expect("it is written");

        let script = r#"ip link set lo up && ip address add 10.99.0.1/32 dev lo && mount --bind "$1" /etc/hosts &&
            exec "$0" --ignored beyond_loopback_a_server_is_verified"#;
        let mut command = Command::new("unshare");
        // Not as the root of a user namespace, because the server refuses to run as root.
        if !rustix::process::geteuid().is_root() {
            command.args(["--map-current-user", "--keep-caps"]);
        }
        command.args(["--net", "--mount", "sh", "-c", script]);
        command.arg(std::env::current_exe().expect("a path")).arg(hosts.path()).env("HAS_OWN_NETWORK", "1");
        let output = command.output().expect("it runs");
        assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
        return;
    }

    let server = Server::start();
    make_certificates(&server);
    fs::write(server.folder().join("data/pg_hba.conf"), "host all all all password\nlocal all all trust")
        .expect("it is written");
    server.sql("ALTER ROLE test PASSWORD 'token'");

    // The variables belong to a whole program, so the command connects. The store is empty, and says so once it is reached.
    let check = |settings: &str, variables: &[(&str, &str)], expected: &[&str]| {
        let log = || fs::read_to_string(server.folder().join("log")).expect("the server has a log");
        let logins = || log().matches("connection authorized").count();
        let logins_before = logins();

        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta-store"));
        command.args(["export", settings, "cart", "cart.jsonl"]).current_dir(server.folder()).env_clear();
        command.envs([("PGUSER", "test"), ("PGPASSWORD", "token"), ("PGDATABASE", "postgres")]);
        command
            .env("HOME", server.folder())
            .env("SSL_CERT_FILE", "wrong.crt")
            .envs(variables.iter().copied());
        let said = String::from_utf8(command.output().expect("it runs").stderr).expect("text");

        assert!(expected.iter().all(|part| said.contains(part)), "{settings}, {variables:?}: {said}");
        assert_eq!(logins() > logins_before, expected == REACHED, "whether {settings} has sent the password");
    };
    let restart = |ssl: &str| {
        server.crash();
        server.resume_with(&format!(
            "-c listen_addresses=127.0.0.1,10.99.0.1 -c log_connections=on -c ssl={ssl}"
        ));
    };

    restart("on");
    let stranger = ["UnknownIssuer", "set `sslrootcert`", "defaults to `verify-full`"];
    for settings in [
        "postgres://db.test",
        "postgres://db.test?sslmode=",
        "postgres://10.99.0.1",
        "postgres://localhost.test",
        "postgres://127.0.0.1.test",
        "postgres://db.localhost",
        "postgres://localhost:1,db.test:5432",
        "host=localhost hostaddr=10.99.0.1",
        "hostaddr=::ffff:10.99.0.1",
    ] {
        check(settings, &[], &stranger);
    }
    let trusted = [("SSL_CERT_FILE", "right.crt")];
    check("postgres://db.test", &[("SSL_CERT_FILE", "/dev/null")], &stranger);
    check("postgres://db.test?sslrootcert=wrong.crt", &trusted, &stranger);
    check("postgres://10.99.0.1", &trusted, &["a name that the certificate has"]);
    check("postgres://10.99.0.1?sslrootcert=right.crt", &[], &["a name that the certificate has"]);
    check("postgres://db.test?sslmode=verify-full", &trusted, &["no root certificate"]);

    check("postgres://db.test", &trusted, REACHED);
    check("postgres://db.test?sslrootcert=right.crt", &[], REACHED);
    check("postgres://db.test?sslmode=require", &[], REACHED);
    check("postgres://db.test", &[("PGSSLMODE", "prefer")], REACHED);
    check("postgres://db.test,localhost", &[], REACHED);
    check("host=db.test hostaddr=127.0.0.1", &[], REACHED);

    restart("off");
    check(
        "postgres://db.test",
        &[],
        &["does not support TLS", "`sslmode=disable`", "defaults to `verify-full`"],
    );
    check("postgres://localhost?sslmode=require", &[], &["does not support TLS"]);
    for settings in [
        "postgres://db.test?sslmode=disable",
        "postgres://db.test?sslmode=prefer",
        "postgres://localhost",
        &server.url(),
    ] {
        check(settings, &[], REACHED);
    }
}

/// What an export of the empty store says.
const REACHED: &[&str] = &["the store has no `cart`"];
