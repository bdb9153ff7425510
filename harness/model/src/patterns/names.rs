//! A name that passes from one process to another, and a name that several servers want.

use regatta::SpawnRemote;
use regatta::cluster::ConfirmName;
use regatta::prelude::*;
use regatta::server::StartError;
use regatta::supervisor::{ChildError, SupervisorError};
use tokio::sync::oneshot;

use super::Caller;
use super::worker::{FACTORY, Naming, Order, SERVER, Worker};
use crate::checks::{Checked, expect, expect_if_calm};

#[derive(Clone, Copy)]
enum Successor {
    Registers,
    Confirms,
    IsSpawned,
}

/// Takes a name at the `Down` of its holder.
pub(super) async fn stand_by(caller: &mut Caller) -> Checked {
    let node = caller.node.clone();
    let order = caller.draw_order();
    let holder = if order.naming == Naming::Started {
        let server = node.start_on(&caller.places[0], SERVER, Some(&caller.name), &order).await?;
        server.pid().expect("a start returns a pid")
    } else {
        node.spawn_remote(&caller.places[0], FACTORY, order.bytes()).await?
    };
    // Otherwise the holder may end before its claim has arrived.
    if caller.dice.happens(0.7) {
        caller.context.call(&ServerRef::<Worker>::from_pid(holder), ()).await?;
    }
    expect_if_calm("the reason of the `Down`", caller.kill(holder).await?, ExitReason::Killed)?;

    let me = caller.context.pid();
    match caller.dice.pick(&[Successor::Registers, Successor::Confirms, Successor::IsSpawned]) {
        Successor::Registers => expect("a registration", node.try_register_global(&caller.name, me), Ok(()))?,
        Successor::Confirms => {
            node.register_global_confirmed(&caller.name, me, ConfirmName::default()).await?;
            caller.notes.count_lease(me);
        }
        Successor::IsSpawned => {
            let place = caller.dice.pick(&caller.places);
            let options = SpawnRemote { register: Some(caller.name.clone()), ..SpawnRemote::default() };
            let order = Order { naming: Naming::None, ..order };
            let successor = node.spawn_remote_with(&place, FACTORY, order.bytes(), options).await?;
            caller.kill(successor.pid).await?;
        }
    }
    node.unregister_global(&caller.name);
    Ok(())
}

/// Starts a server under one global name on each node at once.
pub(super) async fn contest(caller: &mut Caller) -> Checked {
    let order = Order { naming: Naming::Started, ..caller.draw_order() };
    let mut supervisors = Vec::new();
    let mut starts = Vec::new();
    for place in &caller.places {
        let child = caller.remote_child(std::slice::from_ref(place), &order);
        let supervisor =
            caller.context.start_link::<Supervisor>(SupervisorSpec::new(Strategy::Dynamic)).await?;
        supervisors.push(supervisor.clone());

        let (done, started) = oneshot::channel();
        caller.context.spawn(|context| async move {
            let _caller_has_ended = done.send(supervisor.start_child(context.runtime(), child).await);
        });
        starts.push(started);
    }

    let mut winners = Vec::new();
    for started in starts {
        match started.await? {
            Err(SupervisorError::Child(ChildError::Start(StartError::Taken { .. }))) => {}
            result => {
                let winner = result?;
                expect_if_calm(
                    "the holder after a start",
                    caller.node.whereis_global_pid(&caller.name),
                    Some(winner),
                )?;
                winners.push(winner);
            }
        }
    }
    expect_if_calm("the starts that succeed", winners.len(), 1)?;
    expect_if_calm("the servers that have run `init`", caller.starts().succeeded, winners)?;

    for supervisor in supervisors {
        caller.node.runtime().stop(&supervisor, ExitReason::Normal).await?;
    }
    Ok(())
}
