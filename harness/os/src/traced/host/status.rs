//! What `/proc` says about a thread: see proc_pid_status(5). For a thread that is gone, all is zero.

use std::fs::File;
use std::io::Read as _;

use super::{SignalSet, Tracee};

pub(crate) struct Status(String);

impl Status {
    pub(crate) fn of(tracee: Tracee) -> Self {
        // The usual file then takes one read.
        let mut bytes = Vec::with_capacity(2048);
        let _gone = File::open(format!("/proc/{}/status", tracee.0))
            .and_then(|mut file| file.read_to_end(&mut bytes));
        Self(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Its id within its machine.
    pub(crate) fn inner_id(&self) -> i32 {
        self.field("\nNSpid:").rsplit('\t').next().and_then(|id| id.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn name(&self) -> &str {
        self.field("Name:")
    }

    pub(crate) fn is_child_of(&self, parent: Tracee) -> bool {
        self.field("\nPPid:").parse() == Ok(parent.0)
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.field("\nState:").starts_with(['Z', 'X'])
    }

    /// A wait for the disk does not count.
    pub(crate) fn is_asleep(&self) -> bool {
        self.field("\nState:").starts_with('S')
    }

    pub(crate) fn resident_kib(&self) -> u64 {
        self.field("\nVmRSS:").trim_end_matches(" kB").parse().unwrap_or(0)
    }

    /// The signals that have a handler.
    pub(crate) fn caught(&self) -> SignalSet {
        self.signals("\nSigCgt:")
    }

    /// The signals whose delivery does nothing.
    pub(crate) fn ignored(&self) -> SignalSet {
        let by_default = SignalSet::from_iter([libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH]);
        self.signals("\nSigIgn:") | (by_default & !self.caught())
    }

    /// The signals that are pending for its process. Unlike ptrace, this also shows `SIGKILL`.
    pub(crate) fn pending(&self) -> SignalSet {
        self.signals("\nShdPnd:")
    }

    fn signals(&self, label: &str) -> SignalSet {
        SignalSet(u64::from_str_radix(self.field(label), 16).unwrap_or(0))
    }

    fn field(&self, label: &str) -> &str {
        self.0.split_once(label).and_then(|(_, rest)| rest.lines().next()).unwrap_or("").trim()
    }
}
