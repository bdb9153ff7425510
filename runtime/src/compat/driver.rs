//! The network loop under its earlier names, for a program that drives an engine of its own with it.

#![expect(deprecated, reason = "these are the aliases themselves")]

use std::collections::VecDeque;
use std::io;
use std::task::Context;
use std::time::{Duration, Instant};

use quinn_proto::Transmit;

use crate::net::driver::Driver;
use crate::net::{Received, Socket, driven};

#[doc(hidden)]
#[deprecated = "the loop is a part of `ClusterNode`; implement `regatta::net::Socket` to give it another transport"]
pub trait Driven: Send + Sync + 'static {
    fn register(&self, cx: &Context<'_>);
    fn receive(&self, now: Instant, datagrams: &mut VecDeque<Received>, max_signals: usize) -> usize;
    fn queued(&self) -> usize;
    fn peers(&self) -> usize;
    fn prepare(&self, now: Instant);
    fn transmit(&self, now: Instant, max_segments: usize, buffer: &mut Vec<u8>) -> Option<Transmit>;
    fn timeout(&self) -> Option<Instant>;
    fn perform(&self);
    fn running<T>(&self, deliver: impl FnOnce() -> T) -> (T, bool);
    fn stays_awake(&self);
    fn is_over(&self) -> bool;
    fn leave(&self) -> Instant;
    fn over(&self);
    fn taken_over(&self);
    fn spins(&self);
    fn failed(&self, error: &io::Error);
}

impl<D: Driven> driven::Driven for D {
    fn register(&self, cx: &Context<'_>) {
        Driven::register(self, cx);
    }

    fn receive(&self, now: Instant, datagrams: &mut VecDeque<Received>, max_signals: usize) -> usize {
        Driven::receive(self, now, datagrams, max_signals)
    }

    fn queued(&self) -> usize {
        Driven::queued(self)
    }

    fn peers(&self) -> usize {
        Driven::peers(self)
    }

    fn prepare(&self, now: Instant) {
        Driven::prepare(self, now);
    }

    fn transmit(&self, now: Instant, max_segments: usize, buffer: &mut Vec<u8>) -> Option<Transmit> {
        Driven::transmit(self, now, max_segments, buffer)
    }

    fn timeout(&self) -> Option<Instant> {
        Driven::timeout(self)
    }

    fn run_deferred(&self) {
        Driven::perform(self);
    }

    fn run_woken<T>(&self, deliver: impl FnOnce() -> T) -> (T, bool) {
        Driven::running(self, deliver)
    }

    fn stay_awake(&self) {
        Driven::stays_awake(self);
    }

    fn is_finished(&self) -> bool {
        Driven::is_over(self)
    }

    fn leave(&self) -> Instant {
        Driven::leave(self)
    }

    fn ended(&self) {
        Driven::over(self);
    }

    fn fallback_started(&self) {
        Driven::taken_over(self);
    }

    fn spinner_started(&self) {
        Driven::spins(self);
    }

    fn socket_failed(&self, error: &io::Error) {
        Driven::failed(self, error);
    }
}

impl<D: Driven, S: Socket> Driver<D, S> {
    #[doc(hidden)]
    #[deprecated = "use `ClusterNodeBuilder::fallback_driver`"]
    pub fn guarded(self) -> io::Result<Self> {
        self.with_fallback()
    }

    #[doc(hidden)]
    #[deprecated = "use `ClusterNodeBuilder::spin`"]
    pub fn spun_for(self, spin: Duration) -> io::Result<Self> {
        self.with_spinner(spin, tracing::Span::current())
    }
}
