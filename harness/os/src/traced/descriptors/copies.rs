//! `sendfile`, `splice` and `tee`. The tracer looks at the bytes of the source, and then removes as many as the target took.

use std::os::fd::RawFd;
use std::sync::Arc;

use rustix::fs::{SeekFrom, seek, tell};
use rustix::io::{Errno, pread, read};
use rustix::net::{RecvFlags, recv};

use super::blocking::{Direction, cut_short};
use super::channels::{Channel, Class};
use super::description::{Description, Kind};
use super::pipes::peek_pipe;
use super::tables::Descriptors;
use super::transfer::Message;
use crate::sockets::{BUFFER_BYTES, ReceiveMode};
use crate::traced::{Call, Next, Outcome, Parts, files};

struct Copying {
    from: End,
    to: End,
    length: usize,
    /// Those of splice(2).
    flags: u32,
}

struct End {
    number: RawFd,
    description: Option<Arc<Description>>,
    /// Where the program keeps its offset in a file. Null stands for the position of the description.
    offset_at: u64,
}

pub(super) fn send_file(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [to, from, offset_at, length, ..] = call.arguments;
    let from = End::new(call, parts, from, offset_at);
    let to = End::new(call, parts, to, 0);
    if to.description.is_some() && to.stream().is_none() {
        return files::handle(call, parts);
    }
    if from.is_pipe() || from.stream().is_some() && !to.is_pipe() {
        return Err(Errno::INVAL);
    }
    Copying { from, to, length: length as usize, flags: 0 }.make(call, parts)
}

pub(super) fn splice(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [from, from_offset_at, to, to_offset_at, length, flags] = call.arguments;
    let from = End::new(call, parts, from, from_offset_at);
    let to = End::new(call, parts, to, to_offset_at);
    if !from.is_pipe() && !to.is_pipe() {
        // The kernel refuses it.
        return Ok(Next::Pass);
    }
    Copying { from, to, length: length as usize, flags: flags as u32 }.make(call, parts)
}

pub(super) fn tee(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [from, to, length, flags, ..] = call.arguments;
    let from = End::new(call, parts, from, 0);
    let to = End::new(call, parts, to, 0);
    if !from.is_pipe() || !to.is_pipe() {
        // The kernel refuses it.
        return Ok(Next::Pass);
    }
    Copying { from, to, length: length as usize, flags: flags as u32 }.make(call, parts)
}

impl Copying {
    fn make(&self, call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
        if [&self.from, &self.to].iter().any(|end| end.stream().is_some() && end.offset_at != 0) {
            return Err(Errno::SPIPE);
        }

        while *call.progress() < self.length {
            let bytes_max = (self.length - *call.progress()).min(BUFFER_BYTES);
            let bytes = match self.from.peek(call, &parts.descriptors, bytes_max) {
                Ok(bytes) if bytes.is_empty() => break,
                Ok(bytes) => bytes,
                Err(error) => return self.stop(call, &parts.descriptors, Direction::In, error),
            };
            let count = match self.to.put(call, parts, &bytes) {
                Ok(count) => count,
                Err(error) => return self.stop(call, &parts.descriptors, Direction::Out, error),
            };

            call.record(&bytes[..count]);
            *call.progress() += count;
            if call.number == libc::SYS_tee {
                break;
            }
            self.from.remove(call, &mut parts.descriptors, count)?;
            // A second look at a socket could take the error that the next call has to get.
            if self.to.is_pipe() && self.from.stream().is_some() || *call.progress() >= COPY_BYTES_MAX {
                break;
            }
        }
        Ok(Next::Done(*call.progress() as u64))
    }

    /// One end has failed, or is not ready.
    fn stop(
        &self,
        call: &mut Call<'_>,
        descriptors: &Descriptors,
        direction: Direction,
        error: Errno,
    ) -> Outcome {
        let end = if direction == Direction::In { &self.from } else { &self.to };
        // After the first bytes, only a socket that takes them is waited for.
        let may_wait = !end.is_pipe() || *call.progress() == 0 && self.flags & libc::SPLICE_F_NONBLOCK == 0;
        match (error, end.stream()) {
            (Errno::AGAIN, Some(description)) if may_wait && description.blocks() => {
                return descriptors
                    .wait(call, description, direction)
                    .or_else(|error| cut_short(call, error));
            }
            (Errno::PIPE, _) => call.raise(libc::SIGPIPE),
            _ => {}
        }
        cut_short(call, error)
    }
}

impl End {
    fn new(call: &Call<'_>, parts: &Parts, number: u64, offset_at: u64) -> Self {
        let number = number as RawFd;
        Self { number, description: parts.descriptors.get(call, number), offset_at }
    }

    /// Its description, unless it is a file.
    fn stream(&self) -> Option<&Arc<Description>> {
        self.description.as_ref().filter(|description| !matches!(description.kind, Kind::File(_)))
    }

    fn is_pipe(&self) -> bool {
        self.stream().is_some_and(|description| description.is_pipe())
    }

    fn peek(&self, call: &Call<'_>, descriptors: &Descriptors, bytes_max: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = vec![0; bytes_max];
        let count = match self.stream().map(|description| &description.kind) {
            Some(Kind::Ip(socket)) if socket.is_tcp() => {
                let (bytes, _) = descriptors
                    .with_sockets(|it| it.stack.receive(socket.id, bytes_max, ReceiveMode::Peek))?;
                return Ok(bytes.into());
            }
            Some(Kind::Channel(Channel { class: Class::UnixStream, duplicate, .. })) => {
                recv(duplicate, &mut bytes[..], RecvFlags::PEEK)?.0
            }
            Some(Kind::Channel(Channel { class: Class::Pipe { .. }, duplicate, .. })) => {
                peek_pipe(duplicate, &mut bytes)?
            }
            Some(_) => return Err(Errno::INVAL),
            None => {
                let file = call.duplicate(self.number)?;
                // The bytes of `/dev/urandom` must come from the seed, so the program has to fall back on `read`.
                if rustix::fs::fstat(&file)?.st_mode & libc::S_IFMT != libc::S_IFREG {
                    return Err(Errno::INVAL);
                }
                let offset = call.memory.read_optional(self.offset_at)?.map_or_else(|| tell(&file), Ok)?;
                pread(&file, &mut bytes[..], offset)?
            }
        };
        bytes.truncate(count);
        Ok(bytes)
    }

    fn remove(&self, call: &Call<'_>, descriptors: &mut Descriptors, count: usize) -> Result<(), Errno> {
        match self.stream().map(|description| &description.kind) {
            Some(Kind::Ip(socket)) => descriptors.with_sockets(|it| it.stack.consume(socket.id, count)),
            Some(Kind::Channel(channel)) => {
                descriptors.touch(channel);
                read(&channel.duplicate, &mut vec![0; count][..]).map(drop)
            }
            _ if self.offset_at == 0 => {
                seek(call.duplicate(self.number)?, SeekFrom::Current(count as i64)).map(drop)
            }
            _ => self.advance_offset(call, count),
        }
    }

    fn put(&self, call: &mut Call<'_>, parts: &mut Parts, bytes: &[u8]) -> Result<usize, Errno> {
        if let Some(description) = self.stream() {
            return parts.descriptors.put(call, description, bytes, &Message::default());
        }
        let offset = call.memory.read_optional(self.offset_at)?;
        let count = match (parts.descriptors.file(call, self.number), offset) {
            (Some(file), _) => files::write_bytes(call, parts, &file, offset, bytes)?,
            (None, Some(offset)) => rustix::io::pwrite(call.duplicate(self.number)?, bytes, offset)?,
            (None, None) => rustix::io::write(call.duplicate(self.number)?, bytes)?,
        };
        self.advance_offset(call, count)?;
        Ok(count)
    }

    fn advance_offset(&self, call: &Call<'_>, count: usize) -> Result<(), Errno> {
        let Some(offset) = call.memory.read_optional::<u64>(self.offset_at)? else { return Ok(()) };
        call.memory.write(self.offset_at, &offset.saturating_add(count as u64))
    }
}

/// One call stops after so many bytes, as Linux does at 2 GiB.
const COPY_BYTES_MAX: usize = 1 << 30;
