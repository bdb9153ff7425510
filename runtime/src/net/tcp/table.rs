//! The streams of a socket by route, and which of them are ready. Nothing here waits.
//!
//! Strangers cannot crowd out members: between two reads of the members' streams, the table accepts at most one stream,
//! and reads at most 16 KiB from one stranger.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use bytes::BytesMut;
use foldhash::HashMap;
use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use regatta_proto::limits::{Limits, TCP_DATAGRAM_BYTES_MAX};
use regatta_proto::route::{Route, StreamCommand, StreamEvent};
use tokio::time::Instant;

use super::strangers::Strangers;
use super::stream::{Stream, connect};
use crate::net::segments::SegmentBuffers;
use crate::net::socket::{Received, Streams, Transmit};

/// All streams of a socket, and its listener.
#[derive(Debug)]
pub(super) struct StreamTable {
    selector: Poll,
    /// `None` while they are handled.
    selected: Option<Events>,
    local: SocketAddr,
    listener: Option<TcpListener>,
    /// When to accept again, if streams may be waiting.
    accept_at: Option<Instant>,
    entries: HashMap<Token, Entry>,
    tokens: HashMap<Route, Token>,
    last_token: Token,
    /// Streams that may have bytes to read, in turn. The selector reports each only once.
    readable: VecDeque<Token>,
    /// The same for strangers, of which only one has a turn at a time.
    readable_strangers: VecDeque<Token>,
    pub(super) strangers: Strangers,
    buffer: Box<[u8]>,
    segments: SegmentBuffers,
    events: VecDeque<(Route, StreamEvent)>,
    refused: u64,
}

#[derive(Debug)]
struct Entry {
    route: Route,
    stream: Option<Stream>,
    /// The first and the latest attempt at the next stream, while they connect.
    attempts: Vec<TcpStream>,
    /// Whether it waits for its turn to be read.
    is_readable: bool,
}

impl StreamTable {
    /// A table whose streams leave from the IP address of `local`.
    pub(super) fn new(local: SocketAddr, mut listener: Option<TcpListener>) -> io::Result<Self> {
        let selector = Poll::new()?;
        if let Some(listener) = &mut listener {
            selector.registry().register(listener, LISTENER, Interest::READABLE)?;
        }

        Ok(Self {
            selector,
            selected: None,
            local,
            listener,
            accept_at: None,
            entries: HashMap::default(),
            tokens: HashMap::default(),
            last_token: LISTENER,
            readable: VecDeque::new(),
            readable_strangers: VecDeque::new(),
            strangers: Strangers::new(Limits::default().handshake_timeout),
            buffer: vec![0; READ_BYTES].into(),
            segments: SegmentBuffers::default(),
            events: VecDeque::new(),
            refused: 0,
        })
    }

    /// A descriptor that is readable when [`select`](Self::select) has something to do.
    pub(super) fn descriptor(&self) -> io::Result<OwnedFd> {
        self.selector.registry().as_fd().try_clone_to_owned()
    }

    /// Asks the system which streams are ready. Returns whether it may know of more.
    pub(super) fn select(&mut self) -> io::Result<bool> {
        let mut selected = self.selected.take().unwrap_or_else(|| Events::with_capacity(SELECTED_MAX));
        match self.selector.poll(&mut selected, Some(Duration::ZERO)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(true),
            result => result?,
        }

        for event in &selected {
            if event.token() == LISTENER {
                self.accept_at.get_or_insert_with(Instant::now);
            } else {
                self.finish_attempt(event.token());
                self.handle_ready(event);
            }
        }
        let is_full = selected.iter().count() == SELECTED_MAX;
        self.selected = Some(selected);
        Ok(is_full)
    }

    /// Reads a bounded amount from the streams that are ready, and accepts and expires others. Returns whether there was anything to do.
    pub(super) fn receive(&mut self, received: &mut VecDeque<Received>) -> bool {
        let is_readable = !self.readable.is_empty() || !self.readable_strangers.is_empty();
        let mut bytes = 0;
        for _ in 0..self.readable.len() {
            if let Some(token) = self.readable.pop_front_if(|_| bytes < READ_BYTES) {
                bytes += self.read(token, READ_BYTES, received);
            }
        }
        if let Some(token) = self.readable_strangers.pop_front() {
            self.read(token, STRANGER_READ_BYTES, received);
        }

        let is_due = self.due().is_some_and(|due| due <= Instant::now());
        if is_due {
            self.expire(Instant::now());
            self.accept(Instant::now());
        }
        is_readable || is_due
    }

    /// When [`receive`](Self::receive) has work without news from the selector.
    pub(super) fn due(&self) -> Option<Instant> {
        self.strangers.oldest().map(|(_, until)| until).into_iter().chain(self.accept_at).min()
    }

    /// Sends datagrams. Without a stream they are lost, and QUIC sends their content again.
    pub(super) fn send(&mut self, route: Route, transmit: &Transmit<'_>) {
        let Some(&token) = self.tokens.get(&route) else { return };
        let Some(Entry { stream: Some(stream), .. }) = self.entries.get_mut(&token) else { return };
        stream.send(transmit.contents, transmit.segment_size.unwrap_or(transmit.contents.len()).max(1));

        match stream.unwritten_bytes() {
            0 => {}
            bytes
                if bytes > STRANGER_READ_BYTES && self.strangers.contains(token)
                    || bytes > UNWRITTEN_BYTES_MAX =>
            {
                self.refuse(token, io::ErrorKind::QuotaExceeded);
            }
            _ => self.events.push_back((route, StreamEvent::Full)),
        }
    }

    fn open(&mut self, route: Route) {
        let token = self.tokens.get(&route).copied().unwrap_or_else(|| self.add(route));
        let attempt = connect(self.local, route.peer()).and_then(|socket| self.register(socket, token));

        match (attempt, self.entries.get_mut(&token)) {
            (Ok(attempt), Some(entry)) => {
                entry.attempts.truncate(1);
                entry.attempts.push(attempt);
            }
            (Err(error), Some(Entry { stream: None, .. })) => self.end(token, error.kind()),
            _ => {}
        }
    }

    fn keep(&mut self, token: Token) {
        self.strangers.remove(token);
        if let Some(Entry { stream: Some(_), attempts, .. }) = self.entries.get_mut(&token) {
            attempts.clear();
        }
    }

    fn finish_attempt(&mut self, token: Token) {
        let Some(entry) = self.entries.get_mut(&token) else { return };
        for attempt in std::mem::take(&mut entry.attempts) {
            match attempt.take_error().unwrap_or_else(Some) {
                Some(error) if entry.stream.is_none() => return self.end(token, error.kind()),
                Some(_) => {}
                None if attempt.peer_addr().is_err() => entry.attempts.push(attempt),
                None => {
                    if let Some(replaced) = entry.stream.replace(Stream::new(attempt)) {
                        replaced.reset();
                    }
                    entry.attempts.clear();
                    return self.events.push_back((entry.route, StreamEvent::Opened));
                }
            }
        }
    }

    fn handle_ready(&mut self, event: &Event) {
        let Some(Entry { route, stream: Some(stream), .. }) = self.entries.get_mut(&event.token()) else {
            return;
        };
        if event.is_writable() && stream.unwritten_bytes() > 0 {
            stream.flush();
            if stream.unwritten_bytes() == 0 {
                self.events.push_back((*route, StreamEvent::Writable));
            }
        }

        stream.is_closing |= event.is_read_closed() || event.is_error();
        if event.is_readable() || stream.is_closing {
            self.mark_readable(event.token());
        }
    }

    fn mark_readable(&mut self, token: Token) {
        if self.entries.get_mut(&token).is_some_and(|entry| !std::mem::replace(&mut entry.is_readable, true))
        {
            let queue = if self.strangers.contains(token) {
                &mut self.readable_strangers
            } else {
                &mut self.readable
            };
            queue.push_back(token);
        }
    }

    /// Reads a stream once, and returns the number of bytes.
    fn read(&mut self, token: Token, bytes_max: usize, received: &mut VecDeque<Received>) -> usize {
        let Some(Entry { route, stream: Some(stream), is_readable, .. }) = self.entries.get_mut(&token)
        else {
            return 0;
        };
        *is_readable = false;

        let from = route.encoded();
        let read = stream.read(&mut self.buffer[..bytes_max], |datagram| {
            let is_full = datagram.len() == usize::from(TCP_DATAGRAM_BYTES_MAX);
            let data = if is_full { self.segments.copy(datagram) } else { BytesMut::from(datagram) };
            received.push_back(Received { from, to: None, ecn: None, data });
        });

        match read.as_ref().map_err(io::Error::kind) {
            Err(io::ErrorKind::InvalidData) => self.refuse(token, io::ErrorKind::InvalidData),
            Err(cause) => self.end(token, cause),
            // The end that the selector has reported was that of an attempt.
            Ok(0) => stream.is_closing = false,
            Ok(&bytes) if self.strangers.exceeds(token, bytes) => {
                self.refuse(token, io::ErrorKind::QuotaExceeded);
            }
            Ok(&bytes) => {
                // A short read has drained the stream: this saves the call that would return `WouldBlock`.
                if bytes == bytes_max || stream.is_closing {
                    self.mark_readable(token);
                }
            }
        }
        read.unwrap_or(0)
    }

    /// Accepts one stream, so that strangers are read as fast as they come.
    fn accept(&mut self, now: Instant) {
        let Some(listener) = self.listener.as_ref().filter(|_| self.accept_at.is_some_and(|at| at <= now))
        else {
            return;
        };

        match listener.accept() {
            Ok((socket, peer)) => self.admit(now, socket, peer),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.accept_at = None,
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                tracing::warn!(addr = %self.local, %error, "cannot accept a TCP stream; check the limit on open files");
                self.accept_at = Some(now + ACCEPT_PAUSE);
            }
        }
    }

    fn admit(&mut self, now: Instant, socket: TcpStream, peer: SocketAddr) {
        let token = self.add(Route::accepted(peer, self.last_token.0 as u32));
        let socket = match self.register(socket, token) {
            Ok(socket) => socket,
            Err(error) => return self.refuse(token, error.kind()),
        };

        self.entries.get_mut(&token).expect("just added").stream = Some(Stream::new(socket));
        if let Some(displaced) = self.strangers.admit(now, token, peer.ip()) {
            self.refuse(displaced, io::ErrorKind::QuotaExceeded);
        }
        self.mark_readable(token);
    }

    fn expire(&mut self, now: Instant) {
        while let Some((token, _)) = self.strangers.oldest().filter(|(_, until)| *until <= now) {
            self.refuse(token, io::ErrorKind::TimedOut);
        }
    }

    fn add(&mut self, route: Route) -> Token {
        self.last_token.0 += 1;
        self.tokens.insert(route, self.last_token);
        self.entries
            .insert(self.last_token, Entry { route, stream: None, attempts: Vec::new(), is_readable: false });
        self.last_token
    }

    fn register(&self, mut socket: TcpStream, token: Token) -> io::Result<TcpStream> {
        self.selector.registry().register(&mut socket, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(socket)
    }

    fn refuse(&mut self, token: Token, cause: io::ErrorKind) {
        self.refused += 1;
        self.end(token, cause);
    }

    fn end(&mut self, token: Token, cause: io::ErrorKind) {
        if let Some(Entry { route, .. }) = self.remove(token) {
            tracing::debug!(peer = %route.peer(), %cause, "a TCP stream has ended");
            self.events.push_back((route, StreamEvent::Ended(cause)));
        }
    }

    fn remove(&mut self, token: Token) -> Option<Entry> {
        let entry = self.entries.remove(&token)?;
        self.tokens.remove(&entry.route);
        self.strangers.remove(token);
        self.readable_strangers.retain(|other| *other != token);
        Some(entry)
    }
}

impl Streams for StreamTable {
    fn command(&mut self, route: Route, command: StreamCommand) {
        match (command, self.tokens.get(&route).copied()) {
            (StreamCommand::Open, _) => self.open(route),
            (StreamCommand::Keep, Some(token)) => self.keep(token),
            (StreamCommand::Reset, Some(token)) => {
                if let Some(stream) = self.remove(token).and_then(|entry| entry.stream) {
                    stream.reset();
                }
            }
            (StreamCommand::Close, Some(token)) => {
                if let Some(stream) = self.remove(token).and_then(|entry| entry.stream) {
                    stream.close(&mut self.buffer);
                }
            }
            _ => {}
        }
    }

    fn next_event(&mut self) -> Option<(Route, StreamEvent)> {
        self.events.pop_front()
    }

    fn has_event(&self) -> bool {
        !self.events.is_empty()
    }

    fn take_refused(&mut self) -> u64 {
        std::mem::take(&mut self.refused)
    }
}

impl Drop for StreamTable {
    fn drop(&mut self) {
        // First, because a dialer answers the end of its stream with a new one.
        self.listener = None;
        for stream in self.entries.drain().filter_map(|(_, entry)| entry.stream) {
            stream.close(&mut self.buffer);
        }
    }
}

const LISTENER: Token = Token(0);
/// Streams that the selector reports at a time.
const SELECTED_MAX: usize = 256;
/// What one call reads: little enough to be still cached when it is decrypted.
const READ_BYTES: usize = 192 * 1024;
/// What one call reads from a stranger, and what may wait for one.
const STRANGER_READ_BYTES: usize = 16 * 1024;
/// What may wait for any stream. A connection stops after one transmit of 64 kB, so only a peer that provokes answers and does not
/// read them gets here.
const UNWRITTEN_BYTES_MAX: usize = 256 * 1024;
/// The pause after the system had no resources for a new stream.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives the commands, and returns the events that follow when `listener` has accepted the attempt.
    fn events_after(
        table: &mut StreamTable,
        listener: &std::net::TcpListener,
        commands: &[StreamCommand],
    ) -> (Vec<StreamEvent>, std::net::TcpStream) {
        // Only an engine can make a dialled route, and the table treats both kinds alike.
        let route = Route::accepted(listener.local_addr().expect("it is bound"), 1);
        table.command(route, commands[0]);
        let (accepted, _) = listener.accept().expect("the attempt connects");
        commands[1..].iter().for_each(|command| table.command(route, *command));

        table.select().expect("the selector works");
        (std::iter::from_fn(|| table.next_event()).map(|(_, event)| event).collect(), accepted)
    }

    #[test]
    fn keeping_a_stream_gives_up_the_attempt_to_replace_it() {
        use StreamCommand::{Keep, Open};

        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let mut table =
            StreamTable::new(listener.local_addr().expect("it is bound"), None).expect("it starts");

        let (events, _first) = events_after(&mut table, &listener, &[Open, Keep]);
        assert_eq!(events, [StreamEvent::Opened], "there was no stream to keep");
        let (events, _given_up) = events_after(&mut table, &listener, &[Open, Keep]);
        assert_eq!(events, []);
        let (events, _second) = events_after(&mut table, &listener, &[Open]);
        assert_eq!(events, [StreamEvent::Opened]);
    }
}
