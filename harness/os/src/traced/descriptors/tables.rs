//! Which number of which process stands for which description, through `fork`, `exec` and `exit`.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::io;
use std::os::fd::RawFd;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustix::io::Errno;

use super::blocking::{ANY_PEER, Ongoing};
use super::channels::Watcher;
use super::description::{Closed, Description, Kind, Remains};
use super::inotify::Cookies;
use crate::linked::Simulated;
use crate::sockets::{PipeId, Sockets, Source};
use crate::threads::Key;
use crate::traced::files::OpenFile;
use crate::traced::sockets::UnixSockets;
use crate::traced::{Call, Kernel, MachineId, ProcessId};

/// The descriptors of all programs of a run.
pub(crate) struct Descriptors {
    pub(super) system: Arc<dyn Simulated>,
    tables: BTreeMap<ProcessId, Table>,
    by_source: BTreeMap<Source, Weak<Description>>,
    closed: Arc<Mutex<Vec<Closed>>>,
    pub(super) watcher: Watcher,
    pub(super) cookies: Cookies,
    pub(crate) unix: UnixSockets,
}

type Table = BTreeMap<RawFd, Arc<Description>>;

impl Descriptors {
    pub(crate) fn new(kernel: &Kernel) -> io::Result<Self> {
        Ok(Self {
            system: Arc::clone(&kernel.system),
            tables: BTreeMap::new(),
            by_source: BTreeMap::new(),
            closed: Arc::default(),
            watcher: Watcher::new()?,
            cookies: Cookies::default(),
            unix: UnixSockets::default(),
        })
    }

    pub(crate) fn fork(&mut self, parent: ProcessId, child: ProcessId) {
        let table = self.table(parent).clone();
        self.tables.insert(child, table);
    }

    /// The kernel keeps `FD_CLOEXEC`, so it is asked which descriptors are left.
    pub(crate) fn exec(&mut self, kernel: &mut Kernel, process: ProcessId) {
        self.table(process)
            .retain(|number, _| kernel.duplicate_of(process, *number).err() != Some(Errno::BADF));
        kernel.wake(Key::FileLocks);
    }

    pub(crate) fn exit(&mut self, kernel: &mut Kernel, process: ProcessId) {
        self.tables.remove(&process);
        // Its `pidfd`s are readable now.
        self.watcher.may_have_events = true;
        kernel.wake(Key::FileLocks);
    }

    /// Closes what has lost its last holder, and wakes the threads whose channels have changed.
    pub(crate) fn settle(&mut self, kernel: &mut Kernel) {
        loop {
            let closed = std::mem::take(&mut *self.closed.lock());
            closed.into_iter().for_each(|closed| self.clear_away(kernel, closed));
            let has_used_channels = self.watcher.may_have_events;
            self.notify_channels(kernel);
            if !(has_used_channels && self.drop_lost_rights()) {
                break;
            }
        }
    }

    fn clear_away(&mut self, kernel: &mut Kernel, Closed { source, remains }: Closed) {
        self.by_source.remove(&source);
        match remains {
            Remains::Nothing => {}
            Remains::Poller(id) => self.with_sockets(|sockets| sockets.pollers.remove(id)),
            Remains::Timer(token) => kernel.set_timer(token, None),
            Remains::Peer => {
                self.watcher.forget(source);
                kernel.wake(ANY_PEER);
            }
        }
        self.with_sockets(|sockets| {
            sockets.pollers.remove_registrations(source, |_| true);
            if let Source::Socket(id) = source {
                sockets.stack.close(id);
            }
        });
    }

    /// Follows a number that the kernel has just given out. Of the flags, only `O_NONBLOCK` counts.
    pub(crate) fn insert(&mut self, call: &Call<'_>, number: RawFd, kind: Kind, flags: c_int) {
        let description = self.describe(call.machine, kind, flags);
        self.table(call.process).insert(number, description);
    }

    pub(super) fn describe(&mut self, machine: MachineId, kind: Kind, flags: c_int) -> Arc<Description> {
        let source = match &kind {
            Kind::Ip(socket) => Source::Socket(socket.id),
            Kind::Poller(id) => Source::Poller(*id),
            _ => Source::Other(self.system.sockets().descriptors.next_pipe()),
        };
        let never_blocks = (flags & libc::O_NONBLOCK != 0).into();
        let closed = Arc::clone(&self.closed);
        let description = Arc::new(Description { source, machine, kind, never_blocks, closed });
        self.by_source.insert(source, Arc::downgrade(&description));
        description
    }

    pub(crate) fn insert_file(&mut self, call: &Call<'_>, number: RawFd, file: OpenFile) {
        self.insert(call, number, Kind::File(file), 0);
    }

    pub(crate) fn file(&self, call: &Call<'_>, number: RawFd) -> Option<OpenFile> {
        if let Kind::File(file) = &self.get(call, number)?.kind { Some(file.clone()) } else { None }
    }

    pub(crate) fn get(&self, call: &Call<'_>, number: RawFd) -> Option<Arc<Description>> {
        self.tables.get(&call.process)?.get(&number).cloned()
    }

    /// What the first argument of a call stands for. A call that has blocked keeps that, even if its number is closed.
    pub(crate) fn subject(&self, call: &mut Call<'_>) -> Option<Arc<Description>> {
        Ongoing::subject(call).or_else(|| self.get(call, call.int(0)))
    }

    pub(crate) fn table(&mut self, process: ProcessId) -> &mut Table {
        self.tables.entry(process).or_default()
    }

    pub(super) fn of_source(&self, source: Source) -> Option<Arc<Description>> {
        self.by_source.get(&source)?.upgrade()
    }

    pub(super) fn of_token(&self, token: u64) -> Option<Arc<Description>> {
        self.of_source(Source::Other(PipeId(token)))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Arc<Description>> {
        self.by_source.values().filter_map(Weak::upgrade)
    }

    /// Uses the model, and then wakes the threads whose sockets that has changed.
    pub(crate) fn with_sockets<T>(&self, act: impl FnOnce(&mut Sockets) -> T) -> T {
        let mut sockets = self.system.sockets();
        let result = act(&mut sockets);
        sockets.notify();
        result
    }
}
