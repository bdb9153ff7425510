//! PostgreSQL frees the sessions of a node whose packets no longer arrive.

use std::future::pending;
use std::net::Ipv4Addr;

use regatta_entities::store::{Postgres, Sql, SqlStore, Store};
use socket2::{SockFilter, SockRef};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

use super::postgres::Server;
use super::stores::session;
use super::tls::free_port;
use super::world::{LONG, run, until};

#[test]
#[ignore = "needs PostgreSQL"]
fn a_node_that_its_dead_sessions_have_locked_out_is_back_within_a_minute() {
    let (server, port) = server_on_tcp();
    server.sql("CREATE ROLE shop LOGIN CONNECTION LIMIT 2; GRANT CREATE ON SCHEMA public TO shop");
    run(async {
        let (forget, forgotten) = watch::channel(());
        let store = connect(firewall(port, forgotten).await, "user=shop");
        let works =
            async || store.kinds().await.is_ok() && store.query(Sql::new("SELECT 1"), 9).await.is_ok();
        until(works).await;

        // The server still has an answer to send on one connection, and the other is idle.
        let admin = session(&server).await;
        let lose_paths = async {
            let sleepers = "SELECT FROM pg_stat_activity WHERE usename = 'shop' AND query LIKE '%pg_sleep%'";
            until(async || admin.execute(sleepers, &[]).await.expect("SQL") == 1).await;
            forget.send_replace(());
        };
        let (unanswered, ()) =
            tokio::join!(store.query(Sql::new("SELECT 1 FROM pg_sleep(3)"), 9), lose_paths);
        unanswered.expect_err("the path is lost");

        timeout(LONG, until(works)).await.expect("the server frees both places");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_options_of_the_url_decide_when_the_server_probes() {
    let (_server, port) = server_on_tcp();
    run(async {
        let store = connect(port, "user=test options='-c tcp_keepalives_idle=77'");
        let rows = store.query(Sql::new("SHOW tcp_keepalives_idle"), 9).await.expect("SQL");
        assert_eq!(rows[0]["tcp_keepalives_idle"], "77".into());
    });
}

fn server_on_tcp() -> (Server, u16) {
    let server = Server::start();
    server.crash();
    let port = free_port();
    server.resume_with(&format!("-c listen_addresses=127.0.0.1 -p {port}"));

    // The socket has the port in its name, and `Server::url` has none.
    let socket = |port| server.folder().join(format!(".s.PGSQL.{port}"));
    std::os::unix::fs::symlink(socket(port), socket(5_432)).expect("a link");
    (server, port)
}

fn connect(port: u16, more: &str) -> Postgres {
    Postgres::new(&format!("host=127.0.0.1 port={port} dbname=postgres {more}")).expect("settings")
}

/// Returns a port that leads to the server. At each change of `forgotten`, the open connections lose all packets from then on.
async fn firewall(server_port: u16, mut forgotten: watch::Receiver<()>) -> u16 {
    // The instruction `ret #0` of BPF, with which the kernel drops a packet before TCP sees it.
    const DROP: SockFilter = SockFilter::new(0x06, 0, 0, 0);

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
    let port = listener.local_addr().expect("it is bound").port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, server_port)).await.expect("it runs");
            forgotten.mark_unchanged();
            let mut forgotten = forgotten.clone();
            tokio::spawn(async move {
                tokio::select! {
                    _ = copy_bidirectional(&mut client, &mut server) => return,
                    _ = forgotten.changed() => {}
                }
                SockRef::from(&server).attach_filter(&[DROP]).expect("a filter");
                pending::<()>().await;
            });
        }
    });
    port
}
