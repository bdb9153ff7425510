//! Tells the descriptors and the files what happens to processes and machines.

use std::io;
use std::sync::Arc;

use super::descriptors::Descriptors;
use super::files::Disks;
use super::{ChildId, Kernel, MachineId, ProcessId, Puppet};
use crate::files::Files;

/// The state that a handler can borrow beside its [`Call`](super::Call).
pub(crate) struct Parts {
    pub(crate) descriptors: Descriptors,
    pub(crate) files: Disks,
}

impl Parts {
    pub(super) fn new(kernel: &Kernel, files: Arc<Files>) -> io::Result<Self> {
        Ok(Self { descriptors: Descriptors::new(kernel)?, files: Disks::new(files) })
    }

    /// A machine starts. Its `init` still has all capabilities.
    pub(super) fn boot(
        &mut self,
        kernel: &mut Kernel,
        machine: MachineId,
        init: &mut Puppet,
    ) -> io::Result<()> {
        self.files.boot(kernel, machine, init)?;
        super::sockets::boot(kernel, machine, init)
    }

    /// The first process of a command is about to execute its program.
    pub(super) fn spawn(
        &mut self,
        kernel: &mut Kernel,
        process: ProcessId,
        child: ChildId,
        puppet: &mut Puppet,
    ) -> io::Result<()> {
        self.descriptors.spawn(kernel, process, child, puppet)
    }

    pub(super) fn fork(&mut self, parent: ProcessId, child: ProcessId) {
        self.descriptors.fork(parent, child);
    }

    /// A process has a new program.
    pub(super) fn exec(&mut self, kernel: &mut Kernel, process: ProcessId) {
        self.descriptors.exec(kernel, process);
    }

    /// A process has ended, and Linux has closed its descriptors.
    pub(super) fn exit(&mut self, kernel: &mut Kernel, process: ProcessId) {
        self.descriptors.exit(kernel, process);
    }

    /// A machine ends, after all its processes. Its boot may have failed.
    pub(super) fn halt(&mut self, machine: MachineId) {
        self.files.halt(machine);
    }

    /// Wakes the threads whose descriptors have changed.
    pub(super) fn settle(&mut self, kernel: &mut Kernel) {
        self.descriptors.settle(kernel);
    }

    /// The time of [`Kernel::set_timer`] has come.
    pub(super) fn ring(&mut self, kernel: &mut Kernel, token: u64) {
        self.descriptors.ring(kernel, token);
    }
}
