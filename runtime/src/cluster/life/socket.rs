//! Watches a receive buffer that the system has made smaller than the node asked for.
//!
//! That is the default on Linux, and harmless until a burst overflows the buffer. So the node mentions it once, and makes
//! it a concern only while datagrams are dropped.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use regatta_text::plural;

use crate::cluster::core::Core;
use crate::cluster::state::concerns::Concern;
use crate::net::{ReceiveBuffer, platform};

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The concern ends after this time without a drop.
const CALM_FOR: Duration = Duration::from_secs(60);

/// Gives a node its socket's buffer. If that is too small, starts a task that watches it until the socket is closed.
pub(crate) fn watch_buffer(core: &Arc<Core>, buffer: ReceiveBuffer) {
    core.receive_buffer.get_or_init(|| buffer.clone());
    let asked = buffer.asked_bytes();
    let granted = buffer.granted_bytes();
    if granted >= asked || core.id.is_client() {
        return;
    }

    let remedy = format!("run `sysctl -w {}` and restart the node", platform::buffer_setting(asked));
    let cause =
        format!("the system grants the socket a receive buffer of {granted} bytes instead of {asked}");
    tracing::info!(node = %core.id.name, "{cause}; if bursts overflow it, {remedy}");

    let clock = core.runtime.clock().clone();
    let mut timer = clock.timer();
    let this = Arc::downgrade(core);
    core.run_boxed(Box::pin(async move {
        let mut dropped = 0;
        let mut calm_at = clock.now();
        loop {
            timer.set(clock.now() + CHECK_EVERY);
            poll_fn(|cx| timer.poll(cx)).await;
            let Some((core, total)) = this.upgrade().zip(buffer.dropped()) else { return };

            if total != dropped {
                dropped = total;
                calm_at = clock.now() + CALM_FOR;
                let text =
                    format!("the socket has dropped {} so far: {cause}; {remedy}", plural(total, "packet"));
                core.concerns.raise(Concern::SocketBuffer, text);
            } else if clock.now() >= calm_at {
                core.concerns.clear(Concern::SocketBuffer);
            }
        }
    }));
}
