//! The limits of an ACL: a burst, its refill, and the quota of processes.

use regatta::attach::{AttachError, GetStatus};
use regatta::cluster::{Acl, SpawnRefusal};
use regatta::{ClusterNode, SendError};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Log, calm, connect, idle};
use crate::drills::support::{Checked, expect, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let clerk = there.runtime().start::<Clerk>(Log::default()).await?;
    there.register_spawnable("idle", |runtime, _| idle(runtime));

    let [calls, spawns, queries] = [(); 3].map(|()| dice.within(0..=3));
    there.set_acl(limited(&format!(
        "calls_per_second = {calls}, spawns_per_second = {spawns}, queries_per_second = {queries}"
    ))?);
    for _ in 0..2 {
        // All of this takes less time than one request needs to come back.
        for made in 0..4 {
            here.runtime().cast(&clerk, 0).await?;
            let called = here.runtime().call(&clerk, Errand::Letters(1)).await;
            expect("a call", called.err(), (made >= calls).then_some(SendError::Limited.into()))?;
            let spawned = here.spawn_remote("there", "idle", vec![]).await;
            expect("a spawn", spawned.err(), (made >= spawns).then_some(SpawnRefusal::Limited.into()))?;
            let asked = here.attach().ask("there", &GetStatus {}).await;
            expect("a query", asked.err(), (made >= queries).then_some(AttachError::Limited))?;
        }
        sleep(ms(dice.within(1_000..=2_500))).await;
    }
    expect("the count of denials", there.stats().requests_denied, 2 * (12 - calls - spawns - queries))?;

    there.set_acl(limited(&format!("processes = {}", 2 * spawns + 1))?);
    for _ in 0..2 {
        let last = here.spawn_remote("there", "idle", vec![]).await?;
        expect(
            "a process too many",
            here.spawn_remote("there", "idle", vec![]).await,
            Err(SpawnRefusal::Limited.into()),
        )?;
        there.runtime().kill(last);
        calm().await;
    }
    claims(&mut dice, &mut lab, &here, &there).await
}

async fn claims(dice: &mut Dice, lab: &mut Lab, here: &ClusterNode, there: &ClusterNode) -> Checked {
    let rate = dice.pick(&[0, 2, 3]);
    let acl = limited(&format!("claims_per_second = {rate}"))?;
    let known = |node: &ClusterNode| node.global_names_count() + node.runtime().which_groups().len();
    there.set_acl(acl.clone());

    let owner = idle(here.runtime());
    for name in ["a", "b", "c", "d"] {
        here.try_register_global(name, owner)?;
        here.runtime().join_group(name, owner)?;
    }
    calm().await;
    expect("the claims of the first burst", known(there), rate)?;
    sleep(ms(8_000)).await;
    expect("the claims in the end", known(there), if rate == 0 { 0 } else { 8 })?;

    let late = lab.node_with("late", |it| it.acl(acl).hidden(true))?;
    connect(&late, here).await?;
    expect("the claims that a peer holds when it connects", known(&late), 8)
}

/// Grants everything. Of its three limits, only the given one counts.
fn limited(keys: &str) -> Checked<Acl> {
    let others =
        "{ peer = '*', calls_per_second = 9, processes = 99 }, { peer = 'node/other', calls_per_second = 0 }";
    Ok(format!("grant = {{ peer = '*', verb = '*', target = '*' }}\nlimit = [{others}, {{ peer = 'node/here', {keys} }}]").parse()?)
}
