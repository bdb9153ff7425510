//! A remote spawn with a name, a link and a monitor, whose child may end at once.

use regatta::{ExitReason, Received, ServerRef, SpawnRemote};

use super::Caller;
use super::worker::{FACTORY, Naming, Order, Worker};
use crate::checks::{Checked, drain, expect, expect_if_calm};

pub(super) async fn spawn(caller: &mut Caller) -> Checked {
    let place = caller.dice.pick(&caller.places);
    let order = Order {
        naming: caller.dice.pick(&[Naming::None, Naming::Local, Naming::Registered]),
        fails_on: caller.dice.happens(0.3).then(|| place.clone()),
        is_stillborn: caller.dice.happens(0.3),
        ..caller.draw_order()
    };
    let register = Some(caller.name.clone());
    let options = SpawnRemote { link: true, monitor: true, register, ..SpawnRemote::default() };

    caller.context.trap_exit(true);
    let child = caller.node.spawn_remote_with(&place, FACTORY, order.bytes(), options).await?;
    let mut reason = ExitReason::Panic("as asked".into());
    if order.fails_on.is_none() && !order.is_stillborn {
        caller.context.call(&ServerRef::<Worker>::global(&caller.name)?, ()).await?;
        reason = ExitReason::Killed;
        caller.context.exit(child.pid, reason.clone());
    }

    // A later monitor fires after the link and the monitor of the spawn.
    let later = caller.context.monitor(child.pid);
    caller.down(later).await;
    let received = drain(&mut caller.context).await;
    let exits: Vec<_> =
        received.iter().cloned().filter_map(Received::exit).map(|(_, reason)| reason).collect();
    let downs: Vec<_> = received.into_iter().filter_map(Received::down).map(|(.., reason)| reason).collect();
    expect("the number of exits and of `Down`s", (exits.len(), downs.len()), (1, 1))?;
    expect_if_calm("their reasons", [&exits[0], &downs[0]], [&reason; 2])
}
