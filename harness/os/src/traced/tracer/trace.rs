//! The list of what programs have done, and its digest. A line is formatted only when the trace is read.

use std::collections::VecDeque;
use std::fmt;
use std::mem::take;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::Arc;

use rustix::io::Errno;

use super::{Rule, Shown};
use crate::traced::host::encode_result;

pub(crate) struct Trace {
    lines: VecDeque<Line>,
    lines_max: usize,
    dropped: u64,
    calls: u64,
    digest: Digest,
    /// For the next line.
    data: Data,
}

#[derive(Clone, Copy)]
pub(super) enum Event {
    Call {
        rule: &'static Rule,
        arguments: [u64; 6],
        answer: Answer,
    },
    Signal(i32),
    /// With the address of an instruction.
    Spin(u64),
    /// With the status of the process.
    Exit(i32),
    Limit,
}

/// What has become of a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Done(Result<u64, Errno>),
    Passed,
    Waits,
    Interrupted,
}

/// A fast hash that is the same in every build. It is not cryptographic.
#[derive(Clone, Copy, Default)]
struct Digest(u64);

struct Line {
    at_ns: u64,
    node: Arc<str>,
    tid: i32,
    event: Event,
    data: Data,
    /// Of this line and all earlier lines.
    digest: Digest,
}

/// The paths or the bytes of a call.
#[derive(Default)]
struct Data {
    start: Vec<u8>,
    is_cut: bool,
}

impl Trace {
    pub(super) fn new(is_whole: bool) -> Self {
        let lines_max = if is_whole { WHOLE_LINES_MAX } else { LINES_MAX };
        Self {
            lines: VecDeque::new(),
            lines_max,
            dropped: 0,
            calls: 0,
            digest: Digest::default(),
            data: Data::default(),
        }
    }

    pub(crate) const fn digest(&self) -> u64 {
        self.digest.0
    }

    pub(crate) const fn calls(&self) -> u64 {
        self.calls
    }

    pub(super) fn attach(&mut self, bytes: &[u8]) {
        self.digest.add_bytes(bytes);

        let Data { start, is_cut } = &mut self.data;
        if (1..DATA_BYTES_MAX).contains(&start.len()) {
            start.push(b' ');
        }
        let room = DATA_BYTES_MAX - start.len();
        start.extend_from_slice(&bytes[..bytes.len().min(room)]);
        *is_cut |= bytes.len() > room;
    }

    /// The call to which bytes were attached gets no line.
    pub(super) fn detach(&mut self) {
        self.data = Data::default();
    }

    pub(super) fn push(&mut self, at_ns: u64, node: &Arc<str>, tid: i32, event: Event) {
        let digest = &mut self.digest;
        digest.add(at_ns);
        digest.add_bytes(node.as_bytes());
        digest.add(tid as u64);
        match event {
            Event::Call { rule, arguments, answer } => {
                digest.add(rule.number as u64);
                for (shown, value) in rule.arguments.iter().zip(arguments) {
                    match shown {
                        Shown::Int | Shown::Flags => digest.add(u64::from(value as u32)),
                        Shown::Size | Shown::Hex => digest.add(value),
                        Shown::Unused => {}
                    }
                }
                if let Answer::Done(result) = answer {
                    digest.add(encode_result(result));
                }
                if answer != Answer::Waits {
                    self.calls += 1;
                }
            }
            Event::Signal(number) | Event::Exit(number) => digest.add(number as u64),
            Event::Spin(address) => digest.add(address),
            Event::Limit => {}
        }

        if self.lines.len() == self.lines_max {
            self.lines.pop_front();
            self.dropped += 1;
        }
        self.lines.push_back(Line {
            at_ns,
            node: node.clone(),
            tid,
            event,
            data: take(&mut self.data),
            digest: self.digest,
        });
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dropped > 0 {
            writeln!(out, "({} earlier lines are not kept)", self.dropped)?;
        }
        for Line { at_ns, node, tid, event, data, digest } in &self.lines {
            write!(out, "{}.{:09} {node} {tid} {event}", at_ns / 1_000_000_000, at_ns % 1_000_000_000)?;
            if !data.start.is_empty() {
                write!(out, " \"{}\"{}", data.start.escape_ascii(), if data.is_cut { "..." } else { "" })?;
            }
            writeln!(out, " #{:08x}", digest.0 as u32)?;
        }
        Ok(())
    }
}

impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Call { rule, arguments, answer } => {
                write!(out, "{}(", rule.name())?;
                for (index, (shown, value)) in rule.arguments.iter().zip(arguments).enumerate() {
                    out.write_str(if index == 0 { "" } else { ", " })?;
                    match shown {
                        Shown::Int => write!(out, "{}", value as i32),
                        Shown::Size => write!(out, "{}", value.cast_signed()),
                        Shown::Flags => write!(out, "{:#x}", value as u32),
                        Shown::Hex => write!(out, "{value:#x}"),
                        Shown::Unused => out.write_str("_"),
                    }?;
                }
                match answer {
                    Answer::Done(Ok(value)) => write!(out, ") = {value}"),
                    Answer::Done(Err(error)) => write!(out, ") = {error}"),
                    Answer::Passed => out.write_str(")"),
                    Answer::Waits => out.write_str(") waits"),
                    Answer::Interrupted => out.write_str(") is interrupted"),
                }
            }
            Self::Signal(signal) => write!(out, "takes the signal {signal}"),
            Self::Spin(address) => write!(out, "spins at {address:#x}"),
            Self::Exit(status) => write!(out, "ends with {}", ExitStatus::from_raw(status)),
            Self::Limit => out.write_str("meets a limit of the harness"),
        }
    }
}

impl Digest {
    fn add_bytes(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        self.add(bytes.len() as u64);
        words.iter().for_each(|word| self.add(u64::from_le_bytes(*word)));
        rest.iter().for_each(|byte| self.add(u64::from(*byte)));
    }

    /// Each step can be inverted, so one word that differs always changes the digest.
    const fn add(&mut self, word: u64) {
        /// 2⁶⁴ divided by the golden ratio.
        const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
        // A product mixes only towards the high bits, which the rotation brings down again.
        self.0 = (self.0 ^ word).wrapping_mul(FACTOR).rotate_left(29);
    }
}

/// A line takes about 200 bytes.
const LINES_MAX: usize = 10_000;
const WHOLE_LINES_MAX: usize = 2_000_000;
/// Enough for most paths.
const DATA_BYTES_MAX: usize = 96;
