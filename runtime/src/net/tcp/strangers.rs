//! The limits on accepted streams whose peers have not completed a handshake: in number, time and bytes.
//!
//! A node sends nothing until it has received a datagram, so a scanner that only connects learns nothing about it.
//!
//! When there are too many, a stream from the IP address that has the most is closed. The metric `regatta_tcp_refused_total`
//! counts the closed streams.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use mio::Token;
use tokio::time::Instant;

/// The most streams of strangers. It leaves three quarters of the usual limit of 1,024 descriptors to the program.
pub(super) const STRANGERS_MAX: usize = 256;
/// The most that one may send: room for long chains of certificates, and for what a dialer sends right behind its handshake.
const BYTES_MAX: usize = 256 * 1024;

/// The streams of strangers. Tokens only grow, so the first is the oldest.
#[derive(Debug)]
pub(super) struct Strangers {
    all: BTreeMap<Token, Stranger>,
    counts: BTreeMap<IpAddr, usize>,
    /// How long one may stay.
    pub(super) timeout: Duration,
}

#[derive(Debug)]
struct Stranger {
    ip: IpAddr,
    since: Instant,
    bytes: usize,
}

impl Strangers {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self { all: BTreeMap::new(), counts: BTreeMap::new(), timeout }
    }

    /// Adds a stream. Returns the one that has to go for it.
    pub(super) fn admit(&mut self, now: Instant, token: Token, ip: IpAddr) -> Option<Token> {
        self.all.insert(token, Stranger { ip, since: now, bytes: 0 });
        *self.counts.entry(ip).or_default() += 1;
        if self.all.len() <= STRANGERS_MAX {
            return None;
        }

        // The oldest of the address that has the most. Behind a proxy all have one address, so silent ones go first.
        let (crowded, _) = self.counts.iter().max_by_key(|(other, count)| (**count, **other != ip))?;
        let theirs = self.all.iter().filter(|(other, stranger)| stranger.ip == *crowded && **other != token);
        theirs.min_by_key(|(_, stranger)| stranger.bytes > 0).map(|(token, _)| *token)
    }

    pub(super) fn contains(&self, token: Token) -> bool {
        self.all.contains_key(&token)
    }

    /// Counts bytes that a stream has sent. Returns whether it is a stranger's, and they are too many.
    pub(super) fn exceeds(&mut self, token: Token, bytes: usize) -> bool {
        self.all.get_mut(&token).is_some_and(|stranger| {
            stranger.bytes += bytes;
            stranger.bytes > BYTES_MAX
        })
    }

    /// The oldest stream, and when its time is up.
    pub(super) fn oldest(&self) -> Option<(Token, Instant)> {
        self.all.first_key_value().map(|(token, stranger)| (*token, stranger.since + self.timeout))
    }

    pub(super) fn remove(&mut self, token: Token) {
        if let Some(Stranger { ip, .. }) = self.all.remove(&token)
            && let Some(count @ 2..) = self.counts.remove(&ip)
        {
            self.counts.insert(ip, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crowd_displaces_neither_another_address_nor_a_stream_that_speaks() {
        let mut strangers = Strangers::new(Duration::from_secs(3));
        let crowd = IpAddr::from([192, 0, 2, 1]);
        strangers.admit(Instant::now(), Token(0), IpAddr::from([192, 0, 2, 2]));
        strangers.admit(Instant::now(), Token(1), crowd);
        assert!(!strangers.exceeds(Token(1), 1_200));

        for token in 2..1_000 {
            if let Some(displaced) = strangers.admit(Instant::now(), Token(token), crowd) {
                strangers.remove(displaced);
            }
        }
        assert_eq!(strangers.all.len(), STRANGERS_MAX);
        assert!([0, 1, 999].into_iter().all(|token| strangers.contains(Token(token))));
    }
}
