//! A client of a register. It records its operations for the checker `linearizable`.

use std::time::Duration;

use regatta_scenario::random::Random;
use tokio::time::Instant;

use super::inbox::{Inbox, ReceiveTimeout};
use super::message::{self, Kind};
use super::setup::Setup;
use crate::history::{EventKind, RegisterOperation};

/// How long it waits for a reply.
const REPLY_WITHIN: Duration = Duration::from_secs(2);
/// The share of writes among its operations.
const WRITES: f64 = 0.5;

/// Reads and writes the register `args.to` at random, `args.count` (50) times, about every `args.every_ms`
/// (50).
pub(super) async fn client(mut inbox: Inbox, setup: Setup) {
    let (to, every, count) = (setup.to(), setup.every(50), setup.number("count", 50));
    let mut random = Random::apart(setup.seed, &format!("client {}", setup.label));
    let me = inbox.context.pid();
    let mut number = 0;
    while number < count {
        if !inbox.ignore_until(Instant::now() + every.mul_f64(0.5 + random.share())).await {
            return;
        }
        let Some(register) = setup.resolve(to) else { continue };
        let operation = if random.happens(WRITES) {
            // No two writes have the same value, so that a read shows which write it saw.
            let value = (me.serial() << 32 | number) ^ me.incarnation().raw().rotate_left(40);
            RegisterOperation::Write(value)
        } else {
            RegisterOperation::Read
        };
        let body = match operation {
            RegisterOperation::Read => "r".to_owned(),
            RegisterOperation::Write(value) => format!("w{value}"),
        };
        inbox.shared.recorder.record(EventKind::Invoked { client: me, number, operation });
        inbox.send(register, message::write(Kind::Request, me, number, body.as_bytes())).await;
        let until = Instant::now() + REPLY_WITHIN;
        loop {
            match inbox.next_until(until).await {
                Ok(Some(reply)) if reply.kind == Kind::Reply && reply.number == number => {
                    let read = std::str::from_utf8(reply.body()).ok().and_then(|text| text.parse().ok());
                    let value = read.filter(|_| operation == RegisterOperation::Read);
                    inbox.shared.recorder.record(EventKind::Responded { client: me, number, value });
                    break;
                }
                Ok(Some(_)) => {}
                Ok(None) => return,
                Err(ReceiveTimeout) => break,
            }
        }
        number += 1;
    }
    while inbox.next().await.is_some() {}
}
