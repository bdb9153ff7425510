//! Every file below `scenarios`, each of its cells, in each of its worlds, as a test.

use std::collections::BTreeMap;
use std::process::ExitCode;

use own_cluster::{Office, Order};
use regatta_harness::behaviour::Behaviours;
use regatta_harness::history::{EventKind, History};
use regatta_harness::load::allocation::Counting;

/// Counts allocations, one of the figures of a load.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    // As a `behaviour` of a `[[process]]`, and as a `factory` of a `spawn` step. Each request is an order.
    behaviours.add_server_proxy::<Office>("office", |_| (), |_| Order { tickets: 1 });
    behaviours.add_checker("a-reply-for-each-request", replies);
    regatta_harness::suite(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios"), behaviours)
}

/// No request is answered twice, and no reply comes without a request.
fn replies(history: &History) -> Result<(), String> {
    let mut open: BTreeMap<_, u64> = BTreeMap::new();
    for event in &history.events {
        match &event.kind {
            EventKind::Received(message) if message.kind == "request" => {
                *open.entry((message.from, message.number)).or_default() += 1;
            }
            EventKind::Sent(message) if message.kind == "reply" => {
                match open.get_mut(&(message.to, message.number)) {
                    Some(left) if *left > 0 => *left -= 1,
                    _ => return Err(format!("`{}` was answered unasked", history.label(message.to))),
                }
            }
            _ => {}
        }
    }
    Ok(())
}
