//! A proxy that makes the round trips to PostgreSQL longer, and counts them. It needs neither root nor `netem`.
//!
//! Only what the server sends is held back, which is the same to a client and wakes fewer threads. Pipelined replies overlap.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// What the proxy adds without any delay: its hops, and a sleep that ends late.
const OWN_TIME: Duration = Duration::from_micros(120);
const READ_BYTES: usize = 64 << 10;
/// Reads on their way in one connection.
const HELD_MAX: usize = 1_024;
/// A message of the server begins with a byte for its type and four bytes for its length.
const HEADER_BYTES: usize = 5;
/// The type of the message that ends each round trip.
const READY_FOR_QUERY: u8 = b'Z';

/// It runs until the program ends.
pub struct Proxy {
    pub address: SocketAddr,
    round_trips: Arc<AtomicU64>,
}

impl Proxy {
    pub fn start(server: SocketAddr, delay: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy = Self { address: listener.local_addr()?, round_trips: Arc::default() };
        let round_trips = proxy.round_trips.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // The client notices a connection that is closed.
                let _ = connect(client, server, delay.saturating_sub(OWN_TIME), round_trips.clone());
            }
        });
        Ok(proxy)
    }

    /// Those of all connections so far. Opening a connection and preparing a statement count too.
    pub fn round_trips(&self) -> u64 {
        self.round_trips.load(Relaxed)
    }
}

/// Follows the messages of a server on a connection without TLS. A read may end anywhere in a message.
#[derive(Default)]
struct Messages {
    /// What has arrived of the next header.
    header: Vec<u8>,
    /// The bytes of the current body that have not arrived yet.
    body_left: usize,
}

impl Messages {
    /// Returns how many round trips end in these bytes.
    fn read(&mut self, mut bytes: &[u8]) -> u64 {
        let mut round_trips = 0;
        loop {
            let skipped = self.body_left.min(bytes.len());
            self.body_left -= skipped;
            let Some((byte, rest)) = bytes[skipped..].split_first() else { return round_trips };
            bytes = rest;

            self.header.push(*byte);
            if let Ok([kind, length @ ..]) = <[u8; HEADER_BYTES]>::try_from(self.header.as_slice()) {
                self.header.clear();
                // The length includes its own bytes.
                self.body_left = (u32::from_be_bytes(length) as usize).saturating_sub(length.len());
                if kind == READY_FOR_QUERY {
                    round_trips += 1;
                }
            }
        }
    }
}

fn connect(
    mut client: TcpStream,
    server: SocketAddr,
    delay: Duration,
    round_trips: Arc<AtomicU64>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    let (mut from_client, mut to_server) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || {
        each_read(&mut from_client, |bytes| to_server.write_all(bytes).is_ok());
        to_server.shutdown(Shutdown::Both)
    });

    let (hold, held) = mpsc::sync_channel::<(Instant, Vec<u8>)>(HELD_MAX);
    thread::spawn(move || {
        let mut messages = Messages::default();
        each_read(&mut server, |bytes| {
            let due = Instant::now() + delay;
            round_trips.fetch_add(messages.read(bytes), Relaxed);
            hold.send((due, bytes.to_vec())).is_ok()
        });
    });
    thread::spawn(move || {
        for (due, bytes) in held {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            client.write_all(&bytes)?;
        }
        client.shutdown(Shutdown::Both)
    });
    Ok(())
}

/// Until the stream ends, or `take` returns `false`.
fn each_read(stream: &mut TcpStream, mut take: impl FnMut(&[u8]) -> bool) {
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(count @ 1..) = stream.read(&mut buffer)
        && take(&buffer[..count])
    {}
}
