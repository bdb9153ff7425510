//! The module `http`, over TCP on loopback.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post, put};
use regatta::{ClusterNode, Runtime};
use regatta_entities::http::{EventStream, PreferWait, Problem, serve};
use regatta_entities::store::Simulated;
use regatta_entities::typed::{Client, Durable, IdempotencyKey};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use super::bank::{Account, Book, Garble, Outages, Overdrawn, Show, open};
use crate::entities::world::{LONG, SHORT, alone, identity, run};

struct Front {
    node: ClusterNode,
    bank: Client,
    store: Arc<Simulated>,
    outages: Outages,
    address: SocketAddr,
    served: JoinHandle<std::io::Result<()>>,
}

/// A reader of server-sent events.
struct Reader {
    lines: Lines<BufReader<TcpStream>>,
    head: String,
    last_id: String,
}

impl From<Overdrawn> for Problem {
    fn from(Overdrawn { by }: Overdrawn) -> Self {
        Self::new(StatusCode::CONFLICT, format_args!("\"{by}\" are missing"))
    }
}

impl Front {
    async fn start() -> Self {
        let node = alone();
        let store = Arc::default();
        let outages = Outages::default();
        let bank = open(&node, &store, &outages).await;

        let book = async |State(bank): State<Client>,
                          Path((key, cents)): Path<(String, i64)>,
                          id: IdempotencyKey| {
            Ok::<_, Problem>(bank.call_once(Account::at(&key), id, Book(cents)).await?.to_string())
        };
        let one = async |State(bank): State<Client>, Path(key): Path<String>, stream: EventStream| {
            stream.of_entity(bank.with_timeout(SHORT).kind::<Account>(), key, |account| account.cents)
        };
        let all = async |State(bank): State<Client>, stream: EventStream| {
            stream.of_kind(bank.kind::<Account>(), async |_| Ok("all"))
        };
        let routes = Router::new()
            .route("/{key}/{cents}", post(book))
            .route("/{key}", get(one))
            .route("/", get(all))
            .route("/feed", put(book_and_follow))
            .route("/wait", put(book_and_wait))
            .route("/twice", put(book_twice))
            .route("/prefer", put(async |PreferWait(wait)| format!("{wait:?}")));

        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound");
        let routes = routes.with_state(bank.clone());
        let serving = node.clone();
        let served = tokio::spawn(async move { serve(listener, routes, &serving).await });
        Self { node, bank, store, outages, address, served }
    }

    /// HTTP 1.0 has no chunks, so the body comes as it is.
    async fn send(&self, request: &str, headers: &[&str]) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.expect("it accepts");
        let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
        stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n").as_bytes()).await.expect("it reads");
        stream
    }

    /// The status and the body.
    async fn answer(&self, request: &str, headers: &[&str]) -> String {
        let mut response = String::new();
        self.send(request, headers).await.read_to_string(&mut response).await.expect("a response");
        let (head, body) = response.split_once("\r\n\r\n").expect("it has a head");
        format!("{} {body}", head.split(' ').nth(1).expect("it has a status"))
    }

    async fn follow(&self, path: &str, last_id: &str) -> Reader {
        let stream = self.send(&format!("GET {path}"), &[&format!("Last-Event-ID: {last_id}")]).await;
        let mut reader = Reader {
            lines: BufReader::new(stream).lines(),
            head: String::new(),
            last_id: last_id.to_owned(),
        };
        reader.head = reader.block().await.join("\n");
        assert!(reader.head.starts_with("HTTP/1.0 200"), "{}", reader.head);
        assert_eq!(reader.block().await, ["retry: 1000"]);
        reader
    }

    async fn book(&self, cents: i64) {
        self.bank.call(Account::at("ann"), Book(cents)).await.expect("a reply");
    }
}

impl Reader {
    /// The lines up to an empty one.
    async fn block(&mut self) -> Vec<String> {
        let mut block = Vec::new();
        while let Some(line) = self.lines.next_line().await.expect("a line").filter(|line| !line.is_empty()) {
            block.push(line);
        }
        block
    }

    /// The name and the data of the next event, or nothing at the end.
    async fn next(&mut self) -> String {
        let mut parts = Vec::new();
        for line in self.block().await {
            match line.split_once(": ").expect("a field") {
                ("id", id) => self.last_id = id.to_owned(),
                (_, part) => parts.push(part.to_owned()),
            }
        }
        parts.join(" ")
    }

    async fn expect(&mut self, events: &[&str]) {
        for event in events {
            assert_eq!(self.next().await, *event);
        }
    }
}

/// Waits in the feed for an event that never comes.
async fn book_and_follow(State(bank): State<Client>) -> Result<(), Problem> {
    bank.call(Account::at("ann"), Book(1)).await?;
    let (_, mut feed) = bank.kind::<Account>().watch("nobody").await?;
    feed.next().await?;
    Ok(())
}

/// Waits until the account has two cents.
async fn book_and_wait(State(bank): State<Client>, PreferWait(wait): PreferWait) -> Result<(), Problem> {
    bank.call(Account::at("ann"), Book(1)).await?;
    bank.with_timeout(wait.unwrap_or(LONG)).wait_until(Account::at("ann"), |ann| ann.cents == 2).await?;
    Ok(())
}

/// Its second call fails without an effect.
async fn book_twice(State(bank): State<Client>) -> Result<(), Problem> {
    bank.call(Account::at("ann"), Book(1)).await?;
    bank.call(Account::at(""), Show).await.map_err(Problem::after_change)?;
    Ok(())
}

fn booked(cents: i64) -> String {
    format!(r#"change {{"key":"ann","event":{{"Booked":{cents}}}}}"#)
}

#[test]
fn errors_are_responses_and_a_request_with_a_key_can_be_repeated() {
    run(async {
        let front = Front::start().await;
        for header in ["Idempotency-Key: a", "idempotency-key: \"a\""] {
            assert_eq!(front.answer("POST /ann/5", &[header]).await, "200 5");
        }
        assert_eq!(front.answer("POST /ann/5", &[]).await, "200 10");
        assert_eq!(
            front.answer("POST /ann/-12", &[]).await,
            r#"409 {"detail":"\"2\" are missing","status":409}"#
        );

        let too_long = "k".repeat(513);
        for (path, headers, status) in [
            ("/ann/6", &["Idempotency-Key: a"][..], "422"),
            ("/ann/6", &["Idempotency-Key: \"open"], "400"),
            ("/ann/6", &["Idempotency-Key: "], "400"),
            ("/ann/6", &["Idempotency-Key: b", "Idempotency-Key: c"], "400"),
            ("/ann/6", &[&format!("Idempotency-Key: {too_long}")], "400"),
            (&format!("/{too_long}/6"), &[], "400"),
        ] {
            let answer = front.answer(&format!("POST {path}"), headers).await;
            assert!(answer.starts_with(status), "{headers:?}: {answer}");
        }
        assert!(front.answer(&format!("GET /{too_long}"), &[]).await.starts_with("400"));

        front.outages.0.store(1, SeqCst);
        let failed = front.answer("POST /ann/1", &[]).await;
        assert!(
            failed.starts_with("500") && !failed.contains("rates"),
            "the cause is not for clients: {failed}"
        );
        assert_eq!(front.answer("POST /ann/1", &[]).await, "200 11");
    });
}

#[test]
fn a_route_that_fails_after_its_call_does_not_say_that_it_has_had_no_effect() {
    run(async {
        let front = Front::start().await;
        let may_have_happened = |answer: &str, status: &str| {
            let is_true = answer.contains("may have taken effect") && !answer.contains("no effect");
            assert!(answer.starts_with(status) && is_true, "{answer}");
        };
        may_have_happened(&front.answer("PUT /wait", &["Prefer: wait=0"]).await, "504");
        assert_eq!(front.answer("PUT /wait", &[]).await, "200 ");
        may_have_happened(&front.answer("PUT /twice", &[]).await, "504");

        let leave = async {
            let booked = front.bank.wait_until(Account::at("ann"), |ann| ann.cents == 5).await;
            booked.expect("both calls are committed");
            front.node.leave(LONG).await;
        };
        let (followed, waited, ()) =
            tokio::join!(front.answer("PUT /feed", &[]), front.answer("PUT /wait", &[]), leave);
        may_have_happened(&followed, "503");
        may_have_happened(&waited, "504");
    });
}

#[test]
fn the_time_to_wait_is_read_from_any_list_of_preferences() {
    run(async {
        let front = Front::start().await;
        for (headers, wait) in [
            (&[][..], "None"),
            (&["Prefer: wait=5"], "Some(5s)"),
            (&["Prefer: respond-async, WAIT = \"7\"; a=b"], "Some(7s)"),
            (&["Prefer: return=minimal", "Prefer: wait=1, wait=2"], "Some(1s)"),
            (&[r#"Prefer: note="a\", wait=9", wait=3"#], "Some(3s)"),
            (&["Prefer: wait=99999999999999999999999"], "Some(18446744073709551615s)"),
            (&["Prefer: wait=-1"], "None"),
            (&["Prefer: wait, waiting=1, a; wait=1"], "None"),
        ] {
            assert_eq!(front.answer("PUT /prefer", headers).await, format!("200 {wait}"), "{headers:?}");
        }
    });
}

#[test]
fn a_stream_has_a_state_and_then_each_change_and_resumes() {
    run(async {
        let front = Front::start().await;
        front.book(5).await;
        let mut first = front.follow("/ann", "").await;
        assert!(first.head.contains("x-accel-buffering: no"), "{}", first.head);
        first.expect(&["state 5", "live null"]).await;
        let before_any_change = first.last_id.clone();

        front.book(1).await;
        front.book(2).await;
        first.expect(&[&booked(1), &booked(2)]).await;
        front.follow("/ann", &before_any_change).await.expect(&["live null", &booked(1), &booked(2)]).await;

        front.bank.call(Account::at("ann"), Garble).await.expect("a reply");
        let of_one_key = first.last_id.clone();
        first.expect(&["stale null", ""]).await;

        // The first id is no cursor now, and the second is one of another feed.
        front.follow("/ann", &first.last_id).await.expect(&["state 8", "live null"]).await;
        let mut all = front.follow("/", &of_one_key).await;
        all.expect(&[r#"state "all""#, "live null"]).await;
        front.book(3).await;
        all.expect(&[&booked(3)]).await;
    });
}

#[test]
fn a_stream_ends_with_status_200_while_the_store_is_away() {
    run(async {
        let front = Front::start().await;
        let mut reader = front.follow("/ann", "").await;
        reader.expect(&["state 0", "live null"]).await;

        front.store.set_away(true);
        reader.expect(&["unavailable null", ""]).await;
        let mut again = front.follow("/ann", &reader.last_id).await;
        again.expect(&["unavailable null", ""]).await;

        front.store.set_away(false);
        front.book(4).await;
        front.follow("/ann", &again.last_id).await.expect(&["live null", &booked(4)]).await;
    });
}

#[test]
fn a_node_that_leaves_ends_its_streams_and_its_front() {
    run(async {
        let front = Front::start().await;
        let mut reader = front.follow("/", "").await;
        reader.expect(&[r#"state "all""#, "live null"]).await;

        let ends = reader.expect(&["unavailable null", ""]);
        tokio::join!(front.node.leave(LONG), ends);
        front.served.await.expect("it does not panic").expect("it has served");
    });
}

#[test]
fn the_node_is_reported_as_ready_only_once_its_routes_are_served() {
    run(async {
        let builder = ClusterNode::builder("n0", Runtime::new(), &identity()).expect_serving();
        let node = builder.bind(([127, 0, 0, 1], 0).into()).expect("the node starts");
        let probes = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = probes.local_addr().expect("it is bound");
        node.serve_http(probes).expect("it is served");
        let probe = async || {
            let mut stream = TcpStream::connect(address).await.expect("it accepts");
            stream.write_all(b"GET /ready HTTP/1.0\r\n\r\n").await.expect("it reads");
            let mut response = String::new();
            stream.read_to_string(&mut response).await.expect("a response");
            response
        };

        node.ready().await;
        assert!(probe().await.starts_with("HTTP/1.1 503"));

        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        tokio::select! {
            // The routes start first.
            biased;
            served = serve(listener, Router::new(), &node) => panic!("it has ended with {served:?}"),
            response = probe() => assert!(response.starts_with("HTTP/1.1 200"), "{response}"),
        }
    });
}
