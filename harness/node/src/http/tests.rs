//! The client against servers that answer with fixed bytes.

use std::io;
use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::{Endpoint, Events, Pool, Request, Response};
use crate::behaviour::Failure;

/// Only keeps a test from hanging.
const DEADLINE: Duration = Duration::from_secs(60);
const EMPTY_ANSWER: &[u8] = b"HTTP/1.1 204 No Content\r\n\r\n";
/// More than the buffers of two sockets hold.
const LARGE_BYTES: usize = 16 << 20;

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("it is bound");
    (listener, address)
}

async fn read_head(stream: &mut TcpStream) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    Ok(head)
}

/// Accepts a connection, reads the head of a request, and writes `answer`. Returns the connection and the head.
async fn answer_once(listener: &TcpListener, answer: &[u8]) -> (TcpStream, String) {
    let (mut stream, _) = listener.accept().await.expect("a client");
    let head = read_head(&mut stream).await.expect("a request");
    stream.write_all(answer).await.expect("the client reads");
    (stream, head)
}

/// The response of a server that writes this text byte by byte, and then closes.
async fn response(text: &str) -> Result<Response, Failure> {
    let (listener, address) = listen().await;
    let text = text.to_owned();
    tokio::spawn(async move {
        let (mut stream, head) = answer_once(&listener, b"").await;
        assert!(head.starts_with("GET /t%C3%A9%20a HTTP/1.1\r\n"));
        for byte in text.bytes() {
            let _client_is_done = stream.write_u8(byte).await;
            tokio::task::yield_now().await;
        }
    });
    Request::new("GET", "/té a").send(address).await
}

/// Sends a request twice to a server that never closes first, and expects the body `abc`. Returns the number of connections.
async fn connections_for_two(request: &Request, answer: &str) -> u32 {
    let (listener, address) = listen().await;
    let mut connections = 0;
    let server = async {
        while let Ok((mut stream, _)) = listener.accept().await {
            connections += 1;
            while read_head(&mut stream).await.is_ok() {
                stream.write_all(answer.as_bytes()).await.expect("the client reads");
            }
        }
    };
    let client = async {
        let pool = Pool::new([address]);
        for _ in 0..2 {
            assert_eq!(pool.send(request).await.map(|it| it.body), Ok(b"abc".into()), "{answer}");
        }
        assert_eq!(Handle::current().metrics().num_alive_tasks(), 0, "the client has no task");
    };

    tokio::select! {
        () = server => panic!("the server has ended"),
        ended = timeout(DEADLINE, client) => ended.expect(answer),
    }
    connections
}

#[tokio::test]
async fn a_connection_is_used_again_in_each_framing_unless_either_side_says_close() {
    let get = Request::new("GET", "/");
    for (rest, connections) in [
        ("Content-Length: 3, 3\r\n\r\nabc", 1),
        ("Folded: a\r\n b\r\nContent-Length: 3\r\n\r\nabc", 1),
        ("Transfer-Encoding: gzip, chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", 1),
        ("Transfer-Encoding: chunked\r\n\r\n3;x=y\r\nabc\r\n0\r\nSum: 1\r\n\r\n", 1),
        ("Connection: Upgrade, close\r\nContent-Length: 3\r\n\r\nabc", 2),
        ("Connection: Upgrade\r\nConnection: close\r\nContent-Length: 3\r\n\r\nabc", 2),
        // The surplus must not become the next response.
        ("Content-Length: 3\r\n\r\nabcdef", 2),
    ] {
        assert_eq!(
            connections_for_two(&get, &format!("HTTP/1.1 200 OK\r\n{rest}")).await,
            connections,
            "{rest}"
        );
    }

    let closing = get.header("Connection", "close");
    assert_eq!(connections_for_two(&closing, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc").await, 2);
}

#[tokio::test]
async fn a_request_has_an_encoded_path_a_length_and_one_host() {
    let (listener, address) = listen().await;
    let request = Request::new("POST", "/`a`%20?q=\"<b>\"#top").header("host", "shop.test");
    let ((_, head), _) = tokio::join!(answer_once(&listener, EMPTY_ANSWER), request.send(address));

    assert_eq!(
        head,
        "POST /%60a%60%20?q=%22%3Cb%3E%22 HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
}

#[tokio::test]
async fn a_request_that_has_left_is_unknown_and_a_refused_request_has_no_effect() {
    let (listener, address) = listen().await;
    let pool = Pool::new([address]);
    let request = Request::new("POST", "/");
    let server = async move { drop(answer_once(&listener, b"").await) };

    let ((), sent) = tokio::join!(server, pool.send(&request));
    assert_eq!(sent, Err(Failure::Unknown("no whole response: the server has closed the connection".into())));
    assert_eq!(pool.send(&request).await, Err(Failure::NoEffect("no connection: connection refused".into())));
}

#[tokio::test]
async fn an_early_answer_counts_whether_the_server_then_closes_or_reads_on() {
    for reads_on in [false, true] {
        let (listener, address) = listen().await;
        let pool = Pool::new([address]);
        let upload = Request::new("PUT", "/").body(vec![0; LARGE_BYTES]);
        let server = async {
            let (mut stream, _) = answer_once(&listener, EMPTY_ANSWER).await;
            if reads_on {
                stream.read_exact(&mut vec![0; LARGE_BYTES]).await.expect("the whole body");
            }
        };

        let client = async { pool.send(&upload).await.map(|answer| answer.status) };
        let both = async { tokio::join!(server, client) };
        assert_eq!(timeout(DEADLINE, both).await, Ok(((), Ok(204))), "{reads_on}");
    }
}

#[test]
fn an_error_without_a_kind_is_named() {
    for (number, words) in [
        (libc::EMFILE, "too many open files"),
        (libc::EADDRNOTAVAIL, "run out of ports"),
        (libc::ENOBUFS, "no buffer space"),
    ] {
        let reason = super::hindrance::reason(&io::Error::from_raw_os_error(number));
        assert!(reason.contains(words), "{reason}");
    }
}

#[tokio::test]
async fn a_body_is_read_in_each_framing_and_one_that_is_cut_short_is_an_unknown_outcome() {
    for (text, body) in [
        ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabcdef", Some("abc")),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n", Some("abc")),
        ("HTTP/1.0 200 OK\r\n\r\nabc", Some("abc")),
        ("HTTP/1.1 204 No Content\r\n\r\n", Some("")),
        ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabc", None),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n", None),
        ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nContent-Length: 5\r\n\r\nabc", None),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabcde0\r\n\r\n", None),
        ("HTTP/1.1 200", None),
        ("SSH-2.0\r\n", None),
    ] {
        match async { response(text).await?.text().await }.await {
            Ok(read) => assert_eq!(Some(read.as_str()), body, "{text}"),
            Err(failure) => assert!(body.is_none() && matches!(failure, Failure::Unknown(_)), "{text}"),
        }
    }
}

#[tokio::test]
async fn only_whole_blocks_with_data_are_events_and_each_whole_block_moves_the_id() {
    let text =
        "HTTP/1.0 200 OK\r\n\r\n: hi\n\nid: 1\nevent: a\ndata: x\r\ndata:y\r\n\r\nid: 2\n\nid: 3\ndata: z\n";
    let mut events = response(text).await.expect("a head").events();
    let first = events.next().await.expect("it reads").expect("an event");
    assert_eq!((first.name.as_str(), first.data.as_str(), events.last_id()), ("a", "x\ny", Some("1")));
    assert_eq!((events.next().await, events.last_id()), (Ok(None), Some("2")));
}

#[tokio::test]
async fn a_header_cannot_add_a_line() {
    let request = Request::new("GET", "/").header("Name", "a\r\nAdmin: yes");
    let failure = request.send(([127, 0, 0, 1], 0).into()).await.expect_err("it is refused");
    assert!(matches!(failure, Failure::NoEffect(reason) if reason.contains("line break")));
}

#[tokio::test]
async fn unusual_events_are_read_as_in_a_browser() {
    for (stream, data, id) in [
        ("\u{feff}data: a\n\u{feff}data: b\n\n", "a", None),
        ("data: a\rdata: b\r\r", "a\nb", None),
        ("event: x\nevent:\ndata: a\n\n", "a", None),
        ("id: 1\n\nid: 2\0\ndata: a\n\n", "a", Some("1")),
        ("data\n\n", "", None),
    ] {
        let mut events =
            response(&format!("HTTP/1.0 200 OK\r\n\r\n{stream}")).await.expect("a head").events();
        let event = events.next().await.expect("it reads").expect(stream);
        assert_eq!((&*event.name, &*event.data, events.last_id()), ("message", data, id), "{stream:?}");
    }
}

#[tokio::test]
async fn a_stream_that_broke_off_never_ends_well() {
    let text = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut events = response(text).await.expect("a head").events();
    assert!(events.next().await.is_err());
    assert!(events.next().await.is_err());
}

#[tokio::test]
async fn a_response_does_not_wake_the_task_that_is_reading_it() {
    struct Woken(AtomicBool);
    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Relaxed);
        }
    }
    let (listener, address) = listen().await;
    let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
    let _server = tokio::spawn(async move { answer_once(&listener, answer).await });

    let woken = Arc::new(Woken(AtomicBool::new(false)));
    let waker = Waker::from(woken.clone());
    let pool = Pool::new([address]);
    let request = Request::new("GET", "/");
    let mut sent = pin!(async { pool.send(&request).await.expect("an answer") });
    while sent.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
        tokio::task::yield_now().await;
        woken.0.store(false, Relaxed);
    }

    assert!(!woken.0.load(Relaxed));
}

// Programs rely on these traits, which a field from hyper could take away.
const _: () = {
    const fn has_auto_traits<T: Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
    has_auto_traits::<(Request, Response, Events)>();
};

#[tokio::test]
async fn each_address_of_a_name_that_takes_a_connection_is_used() {
    let [(_one, first), (_other, second), (closed, third)] = [listen().await, listen().await, listen().await];
    drop(closed);

    let found = Endpoint::listening([third, first, second].map(Endpoint::plain).into(), DEADLINE).await;
    let addresses = Vec::from_iter(found.expect("two listen").iter().map(|endpoint| endpoint.address));
    assert_eq!(addresses, [first.min(second), first.max(second)]);

    let refused =
        Endpoint::listening(vec![Endpoint::plain(third)], DEADLINE).await.expect_err("none listens");
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
}

#[tokio::test]
async fn a_header_may_have_any_letters() {
    let answered = response("HTTP/1.1 204 No Content\r\nX-User: Jörg\r\n\r\n").await.expect("a response");
    assert_eq!(answered.header("x-user"), Some("Jörg"));
}
