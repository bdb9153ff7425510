//! Sending messages.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use regatta_proto::connection::flow::Flow;
use regatta_proto::id::Pid;
use regatta_proto::signal::Signal;

use super::alias::Aliases;
use super::cell::ProcessCell;
use super::error::{AckError, SendError};
use super::remote::DeliveryMode;
use super::runtime::Runtime;
use super::send_budget;
use crate::sync::atomic::Ordering;

/// # Sending
impl Runtime {
    /// Sends a message to a process of this or another node, like [`Context::send`](super::Context::send).
    ///
    /// Called within a process, the message keeps its place among the others that the process sends.
    ///
    /// # Errors
    /// [`SendError`]; the message was not sent.
    pub fn send(
        &self,
        to: Pid,
        payload: impl Into<Bytes>,
    ) -> impl Future<Output = Result<(), SendError>> + Send {
        let payload = payload.into();
        async move { self.send_from(self.sender(), to, payload).await }
    }

    /// Like [`send`](Self::send), but never waits: it fails with [`SendError::Busy`] instead.
    ///
    /// # Errors
    /// [`SendError`]; the message was not sent.
    pub fn try_send(&self, to: Pid, payload: impl Into<Bytes>) -> Result<(), SendError> {
        self.try_send_from(self.sender(), to, payload.into())
    }

    /// Sends a message to the process that is registered under `name` in this runtime. Never waits.
    ///
    /// # Errors
    /// [`SendError::NoProc`] or [`SendError::MailboxFull`].
    pub fn send_named(&self, name: impl AsRef<str>, payload: impl Into<Bytes>) -> Result<(), SendError> {
        let cell = self.inner.registry.find(name.as_ref());
        self.push(cell.as_ref(), payload.into())
    }

    pub(crate) async fn send_from(&self, from: u64, to: Pid, payload: Bytes) -> Result<(), SendError> {
        send_budget::spend(self.copied_bytes(to, &payload)).await;
        loop {
            match self.try_send_from(from, to, payload.clone()) {
                Err(SendError::Busy) => {}
                sent => return sent,
            }
            let Some(remote) = self.remote() else { return Err(SendError::NoConnection) };
            remote.ready_for(to, Flow::Ordered(from), payload.len()).await;
        }
    }

    /// What a send to `to` costs besides the send itself. Within a runtime, a body is only moved.
    #[inline]
    fn copied_bytes(&self, to: Pid, payload: &Bytes) -> usize {
        if self.is_here(to) { 0 } else { payload.len() }
    }

    #[inline]
    pub(crate) fn try_send_from(&self, from: u64, to: Pid, payload: Bytes) -> Result<(), SendError> {
        if !self.is_here(to) {
            return self.try_signal(from, to, Signal::Message(payload));
        }
        self.send_to(to.serial(), payload)
    }

    /// Puts a message into the mailbox of the process or alias with this serial.
    #[inline]
    pub(crate) fn send_to(&self, serial: u64, payload: Bytes) -> Result<(), SendError> {
        self.put_into(serial, |cell| cell.send(payload))
    }

    /// Calls `put` with the process that has this serial or alias, and counts a refusal.
    #[inline]
    pub(super) fn put_into(
        &self,
        serial: u64,
        put: impl FnOnce(&Arc<ProcessCell>) -> Result<(), SendError>,
    ) -> Result<(), SendError> {
        let sent = if Aliases::is_one(serial) {
            self.inner.aliases.receiver(serial).map(|cell| put(&cell))
        } else {
            self.reach(serial, put)
        };
        let sent = sent.unwrap_or(Err(SendError::NoProc));
        if sent.is_ok() { sent } else { self.count(sent) }
    }

    /// Puts a message into a mailbox. `None` stands for a process that does not exist.
    pub(crate) fn push(&self, cell: Option<&Arc<ProcessCell>>, payload: Bytes) -> Result<(), SendError> {
        self.count(cell.map_or(Err(SendError::NoProc), |cell| cell.send(payload)))
    }

    /// Counts a message that was refused.
    #[inline]
    pub(crate) fn count(&self, sent: Result<(), SendError>) -> Result<(), SendError> {
        match &sent {
            Err(SendError::NoProc) => self.inner.drops.no_proc.fetch_add(1, Ordering::Relaxed),
            Err(SendError::MailboxFull) => self.inner.drops.full.fetch_add(1, Ordering::Relaxed),
            _ => 0,
        };
        sent
    }

    pub(crate) async fn send_unordered_from(
        &self,
        from: u64,
        to: Pid,
        payload: Bytes,
    ) -> Result<(), SendError> {
        send_budget::spend(self.copied_bytes(to, &payload)).await;
        if self.is_here(to) {
            return self.send_to(to.serial(), payload);
        }
        let remote = self.remote().ok_or(SendError::NoConnection)?;
        loop {
            match remote.message(from, to, payload.clone(), DeliveryMode::Unordered) {
                Err(SendError::Busy) => remote.ready_for(to, Flow::Unordered(from), payload.len()).await,
                sent => return sent,
            }
        }
    }

    pub(crate) fn send_datagram_from(&self, from: u64, to: Pid, payload: Bytes) -> Result<(), SendError> {
        if self.is_here(to) {
            return self.send_to(to.serial(), payload);
        }
        self.remote().ok_or(SendError::NoConnection)?.message(from, to, payload, DeliveryMode::Datagram)
    }

    pub(crate) async fn send_acked_from(
        &self,
        from: u64,
        to: Pid,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<(), AckError> {
        // Within a runtime, there is no acknowledgement to wait for.
        send_budget::spend(0).await;
        if self.is_here(to) {
            return Ok(self.send_to(to.serial(), payload)?);
        }
        let remote = self.remote().ok_or(SendError::NoConnection)?;
        remote.acked(from, to, payload, timeout).await
    }
}
