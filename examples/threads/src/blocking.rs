//! The key-value service on `std::net`, with a thread for each connection. A connection carries one request.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::files::Files;

pub fn run(address: SocketAddr, folder: &Path) -> Result<()> {
    let files = Arc::new(Files::open(folder)?);
    let listener = TcpListener::bind(address)?;

    loop {
        let (stream, _) = listener.accept()?;
        let files = Arc::clone(&files);
        // An error only closes this connection.
        thread::spawn(move || handle(stream, &files));
    }
}

struct Request {
    method: String,
    path: String,
    body: Vec<u8>,
}

fn handle(mut stream: TcpStream, files: &Files) -> Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let request = read_request(&stream)?;

    let response = match (request.method.as_str(), request.path.strip_prefix("/keys/")) {
        ("GET", Some(key)) => match files.get(key)? {
            Some(value) => response("200 OK", &value),
            None => response("404 Not Found", b""),
        },
        ("PUT", Some(key)) => {
            files.put(key, &request.body)?;
            b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n".to_vec()
        }
        _ => response("400 Bad Request", b""),
    };
    Ok(stream.write_all(&response)?)
}

fn read_request(stream: &TcpStream) -> Result<Request> {
    let mut reader = BufReader::new(stream.take(REQUEST_BYTES_MAX));
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(reader.read_line(&mut head)? > 0, "the head is incomplete");
    }

    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut request = httparse::Request::new(&mut headers);
    request.parse(head.as_bytes())?;
    let method = request.method.context("the request has no method")?.to_owned();
    let path = request.path.context("the request has no path")?.to_owned();
    let length =
        match request.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length")) {
            Some(header) => str::from_utf8(header.value)?.parse::<usize>()?,
            None => 0,
        };

    let mut body = Vec::new();
    reader.take(length as u64).read_to_end(&mut body)?;
    ensure!(body.len() == length, "the body is incomplete");
    Ok(Request { method, path, body })
}

fn response(status: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// How long one read or write of a socket may wait.
const TIMEOUT: Duration = Duration::from_millis(500);
const REQUEST_BYTES_MAX: u64 = 2 * 1024 * 1024;
