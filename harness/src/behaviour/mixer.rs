//! A sender that mixes sizes, receivers and ways to send.

use regatta_scenario::random::Random;
use tokio::time::Instant;

use super::inbox::Inbox;
use super::message::{self, Kind};
use super::setup::Setup;

/// Sizes of bodies: within a datagram, of several datagrams, and large enough for a separate stream.
const BODY_BYTES: [usize; 7] = [0, 8, 64, 400, 20_000, 70_000, 150_000];
/// The body of a message that is sent as a datagram.
const DATAGRAM_BODY_BYTES: usize = 1_000;

/// Sends `args.count` (10) messages of random sizes to random members of the group `args.to`, every
/// `args.every_ms` (100). Most go to one member in order; some go to the whole group, or without order. Then it
/// sends `args.datagrams` (0) datagrams.
pub(super) async fn mixer(mut inbox: Inbox, setup: Setup) {
    let (group, every, me) = (setup.to(), setup.every(100), inbox.context.pid());
    let mut random = Random::apart(setup.seed, &format!("mixer {}", setup.label));
    let filler = vec![b'x'; BODY_BYTES[BODY_BYTES.len() - 1]];
    while inbox.ignore_until(Instant::now() + every).await {
        let members = inbox.context.runtime().group_members(group);
        let Some(first) = members.first().copied() else { continue };
        // Messages outside the sequence of one receiver are requests, whose numbers are not checked.
        for _ in 0..setup.number("count", 10) {
            let member = members[random.below(members.len() as u64) as usize];
            let body = &filler[..BODY_BYTES[random.below(BODY_BYTES.len() as u64) as usize]];
            match random.below(8) {
                0 => {
                    let bytes = inbox.stamped(Kind::Request, inbox.shared.next_number(), body);
                    inbox.shared.record_sent(&bytes, member);
                    let _lost = inbox.context.send_group(group, bytes).await;
                }
                1 => {
                    let bytes = message::write(Kind::Request, me, inbox.shared.next_number(), body);
                    inbox.shared.record_sent(&bytes, member);
                    let _lost = inbox.context.send_unordered(member, bytes).await;
                }
                _ => drop(inbox.send_data(member, body).await),
            }
        }
        for _ in 0..setup.number("datagrams", 0) {
            let body = &filler[..DATAGRAM_BODY_BYTES];
            let bytes = message::write(Kind::Request, me, inbox.shared.next_number(), body);
            inbox.shared.record_sent(&bytes, first);
            let _lost = inbox.context.send_datagram(first, bytes);
        }
    }
}
