//! Behaviours that answer, count, pass on or send messages.

use std::time::Duration;

use tokio::time::Instant;

use super::inbox::Inbox;
use super::message::Kind;
use super::setup::Setup;
use super::work;

/// Replies to each request with its body. Before that, it computes for `args.work_ns` nanoseconds and for
/// `args.work_turns` iterations, and makes `args.work_allocations` allocations.
pub(super) async fn echo(mut inbox: Inbox, setup: Setup) {
    let time = Duration::from_nanos(setup.number("work_ns", 0));
    let (turns, allocations) = (setup.number("work_turns", 0), setup.number("work_allocations", 0));
    while let Some(message) = inbox.next().await {
        if message.kind == Kind::Request {
            work::allocate(allocations);
            work::burn(turns);
            work::spin(time);
            let reply = message.reply(inbox.context.pid(), None);
            inbox.send(message.from, reply).await;
        }
    }
}

/// Counts messages and requests, and replies the count to a request.
pub(super) async fn counter(mut inbox: Inbox) {
    let mut count: u64 = 0;
    while let Some(message) = inbox.next().await {
        count += 1;
        if message.kind == Kind::Request {
            let reply = message.reply(inbox.context.pid(), Some(count.to_string().as_bytes()));
            inbox.send(message.from, reply).await;
        }
    }
}

/// Receives only.
pub(super) async fn sink(mut inbox: Inbox) {
    while inbox.next().await.is_some() {}
}

/// Passes every message on to `args.to`. A request keeps its sender, so that the reply goes there.
///
/// To measure a pipeline, send a load to the first of a chain of relays that ends in an `echo`.
pub(super) async fn relay(mut inbox: Inbox, setup: Setup) {
    let to = setup.to();
    while let Some(message) = inbox.next().await {
        let Some(receiver) = setup.resolve(to) else { continue };
        if message.kind == Kind::Request {
            inbox.send(receiver, message.to_vec()).await;
        } else {
            inbox.send_data(receiver, message.body()).await;
        }
    }
}

/// Sends `args.count` (1) numbered messages with `args.body_bytes` (0) bytes each to `args.to` every
/// `args.every_ms` (100).
pub(super) async fn ticker(mut inbox: Inbox, setup: Setup) {
    let (to, every) = (setup.to(), setup.every(100));
    let body = setup.body("body_bytes");
    let mut next = Instant::now() + every;
    while inbox.ignore_until(next).await {
        next += every;
        if let Some(pid) = setup.resolve(to) {
            for _ in 0..setup.number("count", 1) {
                inbox.send_data(pid, &body).await;
            }
        }
    }
}

/// Links itself to `args.to` every `args.every_ms` (100), and unlinks itself at once.
pub(super) async fn linker(mut inbox: Inbox, setup: Setup) {
    inbox.context.trap_exit(true);
    let (to, every) = (setup.to(), setup.every(100));
    let mut next = Instant::now() + every;
    while inbox.ignore_until(next).await {
        next += every;
        if let Some(other) = setup.resolve(to) {
            inbox.link(other);
            inbox.unlink(other).await;
        }
    }
}
