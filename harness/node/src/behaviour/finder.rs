//! Finds global names, for loads that measure how fast a registration spreads.

use super::inbox::Inbox;
use super::message::Kind;
use super::setup::Setup;

/// The name of the behaviour [`finder`].
pub(crate) const FINDER: &str = "finder";

/// Replies to a request as soon as its node knows the global name in the request's body.
pub(super) async fn finder(mut inbox: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else { return };
    while let Some(message) = inbox.next().await {
        if message.kind != Kind::Request {
            continue;
        }
        let Ok(name) = std::str::from_utf8(message.body()) else { continue };
        node.settled(|node| node.whereis_global_pid(name).is_some()).await;
        let reply = message.reply(inbox.context.pid(), Some(&[]));
        inbox.send(message.from, reply).await;
    }
}
