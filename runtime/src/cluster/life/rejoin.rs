//! Brings a client back to its cluster after it has lost the last member.
//!
//! Members never dial a client, and a node that has left is not dialled either. While a client is connected to any
//! member, it hears of restarts from that one. Without one, it has to search, as a new node does.

use std::sync::{Arc, Weak};

use regatta_proto::engine::MemberStatus;

use super::discovery::{Discovery, StaticSeeds};
use super::search::Search;
use crate::cluster::core::Core;

/// Starts a task that runs until the client ends, and does not keep it alive.
pub(crate) fn rejoin(client: &Arc<Core>, discovery: Arc<dyn Discovery>) {
    let core = Arc::downgrade(client);
    client.run_boxed(Box::pin(async move {
        while let Some(lost) = wait_for(&core, false).await {
            let former = lost.read_engine(|engine| {
                let left = engine.members().filter(|member| member.status == MemberStatus::Left);
                StaticSeeds(left.flat_map(|member| member.addrs).collect())
            });
            // Apart from the seeds, so that a slow resolver does not hold these up.
            let former = (!former.0.is_empty()).then(|| Search::new(&lost, Arc::new(former)));
            let seeds = Search::new(&lost, discovery.clone());
            drop(lost);

            let at_former = async {
                if let Some(former) = former {
                    former.run().await;
                }
            };
            tokio::select! {
                biased;
                _ = wait_for(&core, true) => {}
                _ = async { tokio::join!(seeds.run(), at_former) } => return,
            }
        }
    }));
}

/// Waits until the client has a member, or has none. `None` if it ends first.
async fn wait_for(core: &Weak<Core>, has_member: bool) -> Option<Arc<Core>> {
    let mut changes = core.upgrade()?.changes.subscribe();
    loop {
        let running = core.upgrade().filter(|core| !core.life.is_closing())?;
        if running.peers.has_member() == has_member {
            return Some(running);
        }
        drop(running);
        changes.changed().await.ok()?;
    }
}
