//! Callers that look a server up, start it on any node if there is none, and use it.

use std::time::Duration;

use regatta::cluster::SpawnError;
use regatta::prelude::*;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Caller;
use super::worker::{Naming, Order, SERVER, Worker};
use crate::checks::{Checked, expect_if_calm};

pub(super) async fn find_or_start(caller: &mut Caller) -> Checked {
    let order = Order { naming: Naming::None, ..caller.draw_order() };
    let mut users = Vec::new();
    for _ in 0..4 {
        let node = caller.node.clone();
        let order = order.clone();
        let place = caller.dice.pick(&caller.places);
        let delay = Duration::from_millis(caller.dice.pick(&[0, 0, 1, 2, 5, 20]));
        let (done, entered) = oneshot::channel();
        caller.context.spawn(move |_| async move {
            sleep(delay).await;
            let _caller_has_ended = done.send(enter(&node, &place, &order).await);
        });
        users.push(entered);
    }

    let mut reached = Vec::new();
    for entered in users {
        reached.push(entered.await??);
    }
    reached.dedup();
    expect_if_calm("the servers that the callers have reached", reached.len(), 1)?;
    expect_if_calm("the servers that have run `init`", &caller.starts().succeeded, &reached)?;
    caller.kill(reached[0]).await.map(drop)
}

/// Returns the server that has answered.
async fn enter(node: &ClusterNode, place: &str, order: &Order) -> Checked<Pid> {
    let pid = match node.whereis_global_pid(&order.name) {
        Some(pid) => pid,
        None => match node.start_on(place, SERVER, Some(&order.name), order).await {
            Err(SpawnError::Taken { by }) => by,
            started => started?.pid().expect("a start returns a pid"),
        },
    };
    expect_if_calm("the holder after a start", node.whereis_global_pid(&order.name), Some(pid))?;
    node.runtime().call(&ServerRef::<Worker>::global(&order.name)?, ()).await?;
    Ok(pid)
}
