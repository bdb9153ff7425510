//! A proxy that makes the round trip to a server longer. It needs neither root nor `netem`.
//!
//! Only what the server sends is held back, which is the same to a client and wakes fewer threads. Pipelined replies overlap.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// What the proxy adds without any delay: its hops, and a sleep that ends late.
const OWN_TIME: Duration = Duration::from_micros(120);
const READ_BYTES: usize = 64 << 10;
/// Reads on their way in one connection.
const HELD_MAX: usize = 1_024;

/// Returns the address of the proxy, which runs until the program ends.
pub fn start(server: SocketAddr, delay: Duration) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // The client notices a connection that is closed.
            let _ = connect(client, server, delay.saturating_sub(OWN_TIME));
        }
    });
    Ok(address)
}

fn connect(mut client: TcpStream, server: SocketAddr, delay: Duration) -> io::Result<()> {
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
        each_read(&mut server, |bytes| hold.send((Instant::now() + delay, bytes.to_vec())).is_ok())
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
