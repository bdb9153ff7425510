//! Stands in for `handle` where programs cannot be traced. No value of [`Programs`] exists there.

#![expect(missing_docs, reason = "`handle` describes the same items")]

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::{ChildId, Command, MachineId, MachineSpec, Settings, Unsupported};
use crate::files::Files;
use crate::linked::Simulated;
use crate::threads::{AwaitedCalls, Limit, Threads};

pub fn support() -> Result<(), Unsupported> {
    Err(unsupported())
}

pub enum Programs {}

impl Programs {
    pub fn new(
        _: Arc<dyn Simulated>,
        _: Arc<Threads>,
        _: Arc<Files>,
        _: u64,
        _: Settings,
    ) -> io::Result<Arc<Self>> {
        Err(io::Error::new(io::ErrorKind::Unsupported, unsupported()))
    }

    pub fn boot(&self, _: MachineSpec) -> io::Result<MachineId> {
        match *self {}
    }

    pub fn kill(&self, _: MachineId) {
        match *self {}
    }

    pub fn pause(&self, _: MachineId, _: bool) {
        match *self {}
    }

    pub fn clock_has_changed(&self, _: MachineId) {
        match *self {}
    }

    pub fn memory_kib(&self, _: MachineId) -> u64 {
        match *self {}
    }

    pub fn is_empty(&self, _: MachineId) -> bool {
        match *self {}
    }

    pub fn spawn(&self, _: MachineId, _: Command) -> io::Result<ChildId> {
        match *self {}
    }

    pub fn poll_exit(&self, _: ChildId, _: &mut Context<'_>) -> Poll<ExitStatus> {
        match *self {}
    }

    pub fn signal(&self, _: ChildId, _: i32) {
        match *self {}
    }

    pub fn signal_first(&self, _: ChildId, _: i32) {
        match *self {}
    }

    pub fn kill_one(&self, _: ChildId, _: u64) -> Option<String> {
        match *self {}
    }

    pub fn awaited_calls(&self) -> AwaitedCalls {
        match *self {}
    }

    pub fn signal_descendants(&self, _: ChildId, _: i32) {
        match *self {}
    }

    pub fn has_processes(&self, _: ChildId) -> bool {
        match *self {}
    }

    pub fn take_orphans(&self, _: ChildId) -> Vec<ExitStatus> {
        match *self {}
    }

    pub fn release(&self, _: ChildId) {
        match *self {}
    }

    pub fn shut_down(&self) {
        match *self {}
    }

    pub fn abort(&self) {
        match *self {}
    }

    pub fn limit(&self) -> Option<Limit> {
        match *self {}
    }

    pub fn has_limit(&self) -> bool {
        match *self {}
    }

    pub fn digest(&self) -> u64 {
        match *self {}
    }

    pub fn calls(&self) -> u64 {
        match *self {}
    }

    pub fn trace(&self) -> String {
        match *self {}
    }

    pub fn executables(&self) -> Vec<PathBuf> {
        match *self {}
    }

    pub fn notes(&self) -> Vec<String> {
        match *self {}
    }
}

fn unsupported() -> Unsupported {
    Unsupported {
        cause:
            "programs run in a simulation only on Linux for x86-64, in a harness that links glibc dynamically"
                .to_owned(),
        remedy: "use such a computer, or `--world namespace` on another Linux",
    }
}
