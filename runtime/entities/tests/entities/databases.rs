//! PostgreSQL as it is run: behind a pooler, with TLS, beside other sessions, and restored from a backup.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use regatta_entities::store::{Postgres, Store};
use regatta_entities::{Cause, Entities, EntitiesBuilder, HostError};

use super::postgres::Server;
use super::processes::Load;
use super::stores::{keeps_the_contract, session};
use super::world::{Do, LONG, SHARDS, SHORT, Tally, alone, health, host, run, until, until_concern};

fn on(store: Postgres) -> EntitiesBuilder<Tally> {
    Entities::builder().shards(SHARDS).store(store)
}

fn connect(url: &str) -> Postgres {
    Postgres::new(url).expect("settings")
}

/// PgBouncer, on a socket beside that of its server.
struct Pooler(Child);

impl Pooler {
    fn start(server: &Server, settings: &str) -> (Self, String) {
        let folder = server.folder().display();
        let file = format!(
            "[databases]\npostgres = host={folder}\n[pgbouncer]\nunix_socket_dir = {folder}\nlisten_port = 6432\n\
             auth_type = trust\nauth_file = users\n{settings}\n"
        );
        fs::write(server.folder().join("pool.ini"), file).expect("it is written");
        fs::write(server.folder().join("users"), r#""test" """#).expect("it is written");
        let child = server.command("/usr/sbin/pgbouncer").arg("pool.ini").stderr(Stdio::null()).spawn();
        (Self(child.expect("PgBouncer is installed")), format!("{} port=6432", server.url()))
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn works_behind_pgbouncer(settings: &str) {
    let server = Server::start();
    let (_pooler, url) = Pooler::start(&server, settings);
    run(async {
        until(async || server.folder().join(".s.PGSQL.6432").exists()).await;
        // A session lists those of PL/pgSQL once it has run any.
        let shown = "SELECT name, setting FROM pg_settings WHERE name NOT LIKE 'plpgsql.%'";
        let of_another_client = || server.run("psql", ["--no-psqlrc", "--command", shown, &url]);
        let before = of_another_client();
        keeps_the_contract(connect(&url), connect(&url)).await;

        let node = alone();
        let tallies = host(on(connect(&url)), &node).await;
        let load = Load::start(node.runtime());
        until(async || tallies.call("0/0", Do::Read).await.is_ok_and(|count| count >= 2)).await;
        (0..5).for_each(|_| assert!(of_another_client() == before, "the pool has kept a setting"));
        load.finish().await;
        assert!(!health(&node).await.concerns.iter().any(|concern| concern.text.contains("store")));
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn pgbouncer_in_transaction_mode_works_and_keeps_none_of_our_settings() {
    works_behind_pgbouncer("pool_mode = transaction\ndefault_pool_size = 2");
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn pgbouncer_in_session_mode_works_also_if_it_ignores_options() {
    works_behind_pgbouncer("pool_mode = session\nignore_startup_parameters = options");
}

/// Makes two roots, and a certificate for `localhost` from the one that is called `right`.
fn make_certificates(server: &Server) {
    let script = r#"
        new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
        for root in right wrong; do $new -subj /CN=$root -keyout $root.key -out $root.crt; done
        $new -subj /CN=db -CA right.crt -CAkey right.key -keyout data/server.key -out data/server.crt \
            -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE"#;
    let output =
        Command::new("sh").args(["-ec", script]).current_dir(server.folder()).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");

    let (key, owner) =
        (server.folder().join("data/server.key"), server.folder().metadata().expect("a folder").uid());
    std::os::unix::fs::chown(&key, Some(owner), None).expect("it is ours");
    fs::set_permissions(key, PermissionsExt::from_mode(0o600)).expect("it is ours");
}

#[test]
#[ignore = "needs PostgreSQL and openssl"]
fn a_server_that_demands_tls_and_a_password_works_and_a_wrong_root_or_name_is_refused() {
    let server = Server::start();
    server.sql("ALTER ROLE test PASSWORD 'token'");
    server.crash();
    make_certificates(&server);
    fs::write(server.folder().join("data/pg_hba.conf"), "hostssl all all 127.0.0.1/32 scram-sha-256")
        .expect("it is written");
    let port =
        std::net::TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port").port();
    server.resume_with(&format!("-c listen_addresses=127.0.0.1 -c ssl=on -p {port}"));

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
            ("localhost", "disable", "", Some("no encryption")),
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
#[ignore = "needs PostgreSQL"]
fn a_locked_row_fails_only_its_own_key_ends_no_term_and_is_named() {
    let server = Server::start();
    run(async {
        let node = alone();
        let tallies = host(on(connect(&server.url())).shards(1), &node).await;
        assert_eq!(tallies.call("locked", Do::Add).await, Ok(1));

        let operator = session(&server).await;
        operator
            .batch_execute("BEGIN; SELECT FROM regatta_entities WHERE key = 'locked' FOR UPDATE")
            .await
            .expect("SQL");
        let hasty = tallies.with_timeout(SHORT);
        for count in 1..=2 {
            let (locked, other) = tokio::join!(hasty.call("locked", Do::Add), tallies.call("other", Do::Add));
            let error = locked.expect_err("it is locked");
            assert!(
                matches!(error.cause(), Cause::Store(text) if text.contains("locked its row")),
                "{error}"
            );
            assert_eq!(other, Ok(count));
        }
        until_concern(&node, "the tally `locked` cannot be committed").await;
        assert_eq!(server.sql("SELECT epoch FROM regatta_shards WHERE shard = 0"), "1");

        operator.batch_execute("ROLLBACK").await.expect("SQL");
        assert_eq!(tallies.call("locked", Do::Add).await, Ok(2));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn after_a_restore_under_the_same_epoch_a_node_drops_what_it_holds_and_says_so() {
    let server = Server::start();
    run(async {
        let node = alone();
        let tallies = host(on(connect(&server.url())).shards(1), &node).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        let backup = server.replicate();
        backup.run("pg_ctl", ["promote", "--pgdata=data", "--wait"]);
        backup.crash();
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));

        // The node has no call in between, so no commit of it fails.
        server.crash();
        fs::remove_dir_all(server.folder().join("data")).expect("it is removed");
        fs::rename(backup.folder().join("data"), server.folder().join("data")).expect("it is moved");
        server.resume();

        until_concern(&node, "PostgreSQL has lost commits").await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_server_that_does_not_sync_commits_is_a_concern_until_it_does() {
    let server = Server::start();
    run(async {
        let node = alone();
        host(on(connect(&server.url())), &node).await;
        for (setting, is_concern) in [("off", true), ("on", false)] {
            server.sql(&format!("ALTER SYSTEM SET synchronous_commit = {setting}"));
            server.sql("SELECT pg_reload_conf()");
            let is_raised = async || {
                health(&node)
                    .await
                    .concerns
                    .iter()
                    .any(|concern| concern.text.contains("`synchronous_commit` is off"))
            };
            until(async || is_raised().await == is_concern).await;
        }
    });
}
