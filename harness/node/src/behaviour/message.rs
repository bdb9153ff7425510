//! The messages of the harness: each names its sender and has a number and a checksum.
//!
//! | Bytes | Content |
//! |---|---|
//! | 0 | [kind](Kind) |
//! | 1..4 | stamp, which grows with each message of the sender to any receiver; 0 if there is none |
//! | 4..8 | CRC-32 of all other bytes but the stamp, little endian |
//! | 8..24 | pid of the sender: incarnation, serial |
//! | 24..32 | sequence number of data; number of a request and its reply |
//! | 32.. | body |

use regatta::{Bytes, Incarnation, Pid};

/// The size of the header.
pub const HEADER_BYTES: usize = 32;

/// What a message is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// One of a sequence from its sender.
    Data = 1,
    /// Asks for a reply with the same number.
    Request = 2,
    /// The reply to a request.
    Reply = 3,
    /// Asks a process to do a job of the harness; never leaves the node.
    Job = 4,
}

impl Kind {
    /// The kind as records name it.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Request => "request",
            Self::Reply => "reply",
            Self::Job => "job",
        }
    }
}

/// A message that was received.
#[derive(Debug, Clone)]
pub struct Message {
    /// What it is.
    pub kind: Kind,
    /// The sender.
    pub from: Pid,
    /// Its number.
    pub number: u64,
    /// Header and body.
    bytes: Bytes,
}

impl Message {
    /// Reads a message; `None` if the checksum is wrong or it is no message of the harness.
    #[must_use]
    pub fn read(bytes: Bytes) -> Option<Self> {
        let kind = match bytes.first()? {
            1 => Kind::Data,
            2 => Kind::Request,
            3 => Kind::Reply,
            4 => Kind::Job,
            _ => return None,
        };
        if bytes.len() < HEADER_BYTES || number_at(&bytes, 4, 4) != u64::from(checksum(&bytes)) {
            return None;
        }
        let from = Pid::new(Incarnation::from_raw(number_at(&bytes, 8, 8)), number_at(&bytes, 16, 8));
        Some(Self { kind, from, number: number_at(&bytes, 24, 8), bytes })
    }

    /// The body.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.bytes[HEADER_BYTES..]
    }

    /// Header and body, to pass the message on. The stamp is removed: order holds only on the direct way.
    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = self.bytes.to_vec();
        set_stamp(&mut bytes, 0);
        bytes
    }

    /// Its place among the messages of its sender to all receivers.
    pub(super) fn stamp(&self) -> Option<u64> {
        Some(number_at(&self.bytes, 1, 3)).filter(|stamp| *stamp != 0)
    }

    /// The size of header and body.
    #[must_use]
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// The reply of the process `me` to this request, with this body or else the request's.
    #[must_use]
    pub fn reply(&self, me: Pid, body: Option<&[u8]>) -> Vec<u8> {
        write(Kind::Reply, me, self.number, body.unwrap_or_else(|| self.body()))
    }
}

/// A message with this body.
#[must_use]
pub fn write(kind: Kind, from: Pid, number: u64, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0; HEADER_BYTES + body.len()];
    bytes[HEADER_BYTES..].copy_from_slice(body);
    seal(&mut bytes, kind, from, number);
    bytes
}

/// Writes the header of a message whose body is in place.
pub fn seal(bytes: &mut [u8], kind: Kind, from: Pid, number: u64) {
    bytes[0] = kind as u8;
    bytes[8..16].copy_from_slice(&from.incarnation().raw().to_le_bytes());
    bytes[16..24].copy_from_slice(&from.serial().to_le_bytes());
    bytes[24..32].copy_from_slice(&number.to_le_bytes());
    let sum = checksum(bytes);
    bytes[4..8].copy_from_slice(&sum.to_le_bytes());
}

/// Sets the stamp of a message. It gets none if the number does not fit into three bytes.
pub(super) fn set_stamp(bytes: &mut [u8], stamp: u64) {
    let stamp = if stamp < 1 << 24 { stamp } else { 0 };
    bytes[1..4].copy_from_slice(&stamp.to_le_bytes()[..3]);
}

fn checksum(bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&bytes[..1]);
    hasher.update(&bytes[8..]);
    hasher.finalize()
}

fn number_at(bytes: &[u8], at: usize, len: usize) -> u64 {
    let mut raw = [0; 8];
    raw[..len].copy_from_slice(&bytes[at..at + len]);
    u64::from_le_bytes(raw)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pid() -> Pid {
        Pid::new(Incarnation::from_raw(77), 5)
    }

    #[test]
    fn a_message_reads_back_as_it_was_written() {
        let read = Message::read(write(Kind::Request, pid(), 9, b"body").into()).expect("whole");
        assert_eq!((read.kind, read.from, read.number, read.body()), (Kind::Request, pid(), 9, &b"body"[..]));
        let reply = Message::read(read.reply(pid(), None).into()).expect("whole");
        assert_eq!((reply.kind, reply.number, reply.body()), (Kind::Reply, 9, &b"body"[..]));
    }

    #[test]
    fn a_flipped_bit_anywhere_or_a_cut_is_noticed() {
        let whole = write(Kind::Data, pid(), 1, b"some body");
        for at in (0..whole.len()).filter(|at| !(1..4).contains(at)) {
            let mut changed = whole.clone();
            changed[at] ^= 1;
            assert!(Message::read(changed.into()).is_none(), "byte {at}");
        }
        for cut in 0..whole.len() {
            assert!(Message::read(Bytes::copy_from_slice(&whole[..cut])).is_none(), "cut at {cut}");
        }
    }
}
