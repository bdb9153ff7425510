//! Signals, as Linux stores them.

use std::ops::{BitAnd, BitOr, Not};

use super::Plain;

/// The kernel's `sigset_t`: the lowest bit stands for signal 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct SignalSet(pub(crate) u64);

/// The kernel's `siginfo_t`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct SignalInfo {
    pub(crate) signal: i32,
    error: i32,
    pub(crate) code: i32,
    padding: i32,
    /// A process, or a timer.
    pub(crate) sender: i32,
    user: i32,
    value: u64,
    /// For `SIGCHLD`, the processor time of the child.
    times: [u64; 2],
    rest: [u64; 10],
}

impl SignalSet {
    pub(crate) const ALL: Self = Self(u64::MAX);
    pub(crate) const EMPTY: Self = Self(0);

    /// It is empty if that number is no signal.
    pub(crate) const fn of(signal: i32) -> Self {
        if matches!(signal, 1..=64) { Self(1 << (signal - 1)) } else { Self::EMPTY }
    }

    pub(crate) const fn contains(self, signal: i32) -> bool {
        self.0 & Self::of(signal).0 != 0
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl BitAnd for SignalSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl BitOr for SignalSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl Not for SignalSet {
    type Output = Self;

    fn not(self) -> Self {
        Self(!self.0)
    }
}

impl FromIterator<i32> for SignalSet {
    fn from_iter<I: IntoIterator<Item = i32>>(signals: I) -> Self {
        signals.into_iter().map(Self::of).fold(Self::EMPTY, Self::bitor)
    }
}

impl SignalInfo {
    pub(crate) fn of_timer(signal: i32, timer: i32, value: u64) -> Self {
        Self { signal, code: libc::SI_TIMER, sender: timer, value, ..Self::default() }
    }

    /// The real processor time of a child differs between runs.
    pub(crate) const fn without_times(self) -> Self {
        if self.signal == libc::SIGCHLD { Self { times: [0; 2], ..self } } else { self }
    }
}

// SAFETY: it is one integer.
unsafe impl Plain for SignalSet {}
// SAFETY: it has only integers, and no gap between them.
unsafe impl Plain for SignalInfo {}

const _: () = assert!(size_of::<SignalInfo>() == size_of::<libc::siginfo_t>());
