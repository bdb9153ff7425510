//! Opens pipes, FIFOs, and the standard output and error of a command.

use std::ffi::c_int;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;

use rustix::io::{Errno, read};

use super::blocking::{ANY_PEER, Ongoing};
use super::channels::Class;
use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::sockets::abi::events::READABLE;
use crate::threads::Reason;
use crate::traced::sockets::Inode;
use crate::traced::{
    Blocked, Call, ChildId, Kernel, Next, Outcome, Parts, ProcessId, Puppet, Stream, raw_call,
};

/// The standard output or error. The program has a real pipe, but the tracer takes each write, so none ever blocks.
pub(crate) struct Output {
    pub(super) child: ChildId,
    pub(super) stream: Stream,
    inode: Inode,
    /// Without a reader, `/dev/stdout` could not be opened.
    _reader: OwnedFd,
}

impl Descriptors {
    /// Gives a new command its outputs.
    pub(crate) fn spawn(
        &mut self,
        kernel: &Kernel,
        process: ProcessId,
        child: ChildId,
        puppet: &mut Puppet,
    ) -> io::Result<()> {
        let place = puppet.place(&[0; size_of::<[RawFd; 2]>()])?;
        for (number, stream) in [(libc::STDOUT_FILENO, Stream::Stdout), (libc::STDERR_FILENO, Stream::Stderr)]
        {
            puppet.call(libc::SYS_pipe2, &[place.into(), libc::O_CLOEXEC.into()])?;
            let [reader, writer]: [RawFd; 2] = puppet.memory().read(place)?;
            puppet.call(libc::SYS_dup2, &[writer.into(), number.into()])?;

            let reader = puppet.duplicate(reader)?;
            let output = Output { child, stream, inode: Inode::of(&reader)?, _reader: reader };
            let description = self.describe(kernel.machine_of(process), Kind::Output(Arc::new(output)), 0);
            self.table(process).insert(number, description);
        }
        Ok(())
    }

    /// Ends the `open` of a FIFO, which the kernel has made with `O_NONBLOCK`. The flags are the program's.
    /// A blocking call waits here for the other end.
    pub(crate) fn opened_fifo(
        &mut self,
        call: &mut Call<'_>,
        result: Result<u64, Errno>,
        flags: c_int,
    ) -> Outcome {
        if result == Err(Errno::NXIO) && flags & libc::O_NONBLOCK == 0 {
            return Ok(Blocked::new(Reason::Descriptor, vec![ANY_PEER]).into());
        }
        let number = result? as RawFd;

        let inode = Inode::of(&call.duplicate(number)?)?;
        let output = self.all().find_map(|description| match &description.kind {
            Kind::Output(output) if output.inode == inode => Some(Arc::clone(output)),
            _ => None,
        });
        if let Some(output) = output {
            self.insert(call, number, Kind::Output(output), flags);
            return Ok(Next::Done(number as u64));
        }

        let description = match Ongoing::subject(call) {
            Some(waiting) => waiting,
            None => {
                call.wake(ANY_PEER);
                self.adopt(
                    call,
                    number,
                    Class::Pipe { can_read: flags & libc::O_ACCMODE != libc::O_WRONLY },
                    flags,
                )?
            }
        };
        if flags & (libc::O_ACCMODE | libc::O_NONBLOCK) == libc::O_RDONLY && self.awaits_writer(&description)
        {
            // Meanwhile only the tracer has it open, so a signal that ends the wait leaves no descriptor behind.
            self.table(call.process).remove(&number);
            call.perform_as(libc::SYS_close, &[number as u64])?;
            return self.wait_for_peer(call, &description);
        }
        self.table(call.process).insert(number, description);
        Ok(Next::Done(number as u64))
    }

    /// Whether a FIFO has had no writer since it was opened. It is then at its end, and yet not readable.
    fn awaits_writer(&mut self, description: &Description) -> bool {
        let channel = description.channel().expect("a FIFO is a channel");
        self.touch(channel);
        channel.ready(READABLE) == 0 && peek_pipe(&channel.duplicate, &mut [0]) == Ok(0)
    }
}

pub(super) fn create(call: &mut Call<'_>, parts: &mut Parts, flags: c_int) -> Outcome {
    call.perform()?;
    let [reader, writer]: [RawFd; 2] = call.memory.read(call.arguments[0])?;
    parts.descriptors.adopt(call, reader, Class::Pipe { can_read: true }, flags)?;
    let writer = parts.descriptors.adopt(call, writer, Class::Pipe { can_read: false }, flags)?;

    // Linux makes smaller pipes for a user who has many, so other programs on the host could change the run.
    let own = writer.channel().expect("a pipe is a channel").duplicate.as_raw_fd();
    // SAFETY: it takes no pointer.
    if unsafe { raw_call(libc::SYS_fcntl, &[own as u64, libc::F_GETPIPE_SZ as u64]) }? < PIPE_BYTES as u64 {
        return Ok(Next::Limit("a pipe beyond this user's `fs.pipe-user-pages-soft`".to_owned()));
    }
    Ok(Next::Done(0))
}

/// Only `tee` reads a pipe without emptying it.
pub(super) fn peek_pipe(pipe: &OwnedFd, bytes: &mut [u8]) -> Result<usize, Errno> {
    let (reader, writer) = std::io::pipe().map_err(|_| Errno::NOMEM)?;
    let length = bytes.len().min(PIPE_BYTES) as u64;
    let arguments =
        [pipe.as_raw_fd() as u64, writer.as_raw_fd() as u64, length, libc::SPLICE_F_NONBLOCK.into()];
    // SAFETY: it takes no pointer.
    let count = unsafe { raw_call(libc::SYS_tee, &arguments) }?;
    read(reader, &mut bytes[..count as usize])
}

/// What a new pipe holds: see pipe(7).
const PIPE_BYTES: usize = 64 << 10;
