//! Sends from outside of a process, and sizes at their limits: of bodies, arguments and exit reasons.

use regatta::actor::AckError;
use regatta::cluster::SpawnError;
use regatta::{ClusterNode, ExitReason, Limits, Pid, SendError};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Lab, Log, Recorder, calm, idle};
use crate::drills::support::{Checked, expect, expect_like, ms};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Name,
    Unordered,
    Datagram,
    Acked,
    Global,
    Pid,
}

const WAYS: [Way; 6] = [Way::Name, Way::Unordered, Way::Datagram, Way::Acked, Way::Global, Way::Pid];

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let max = dice.pick(&[5_000, 70_000]);
    let mut limits =
        [max, 2 * max].map(|message_bytes_max| Limits { message_bytes_max, ..Limits::default() });
    dice.shuffle(&mut limits);
    let here = lab.node_with("here", |it| it.limits(limits[0].clone()))?;
    let there = lab.node_with("there", |it| it.limits(limits[1].clone()))?;

    let name = "n".repeat(dice.pick(&[1, 63, 64, 255]));
    let receiver = Recorder::start(there.runtime());
    expect(
        "a name for a process of another node",
        there.register_global(&name, idle(here.runtime())),
        false,
    )?;
    expect("`register_global`", there.register_global(&name, receiver.pid), true)?;
    let remote = here.connect(there.local_addr()?).await?;
    remote.send(&name, &[1]).await?;
    calm().await;
    expect("a message through a `RemoteNode`", receiver.take_bodies(), vec![vec![1]])?;

    for number in 0..12 {
        let way = dice.pick(&WAYS);
        let is_local = dice.happens(0.2);
        let len = dice.pick(&[0, 1, 63, 64, 800, 4_096, 16_383, 16_384, 65_536, 65_537, max, max + 1]);
        let body = vec![number; len];
        let sent = send(if is_local { &there } else { &here }, way, &name, receiver.pid, &body).await;
        sleep(ms(200)).await;

        match way {
            _ if is_local => expect("a send within the node", &sent, &Ok(()))?,
            Way::Datagram if len > 800 => expect_like!(
                "a large datagram",
                sent,
                Err(AckError::NotDelivered(SendError::TooLarge { max: 800..=1_200, .. }))
            )?,
            _ if len > max => expect("a large body", &sent, &Err(SendError::TooLarge { len, max }.into()))?,
            _ => expect("a send", &sent, &Ok(()))?,
        }
        expect(
            &format!("{len} bytes have arrived ({way:?})"),
            receiver.take_bodies() == [body],
            sent.is_ok(),
        )?;
    }

    for way in &WAYS[..4] {
        expect(
            "an empty name",
            send(&here, *way, "", receiver.pid, &[]).await,
            Err(SendError::BadName.into()),
        )?;
        expect(
            "a free name is noticed",
            send(&here, *way, "free", receiver.pid, &[]).await.is_err(),
            *way == Way::Acked,
        )?;
    }
    calm().await;
    expect("messages to a free name", there.runtime().stats().refused_no_proc, 4)?;
    expect("an unknown node", here.send_datagram("nowhere", &name, &[]), Err(SendError::NoConnection))?;

    arguments(&here, &there, max.min(65_536)).await?;
    reasons(&mut dice, &here, &there).await
}

async fn send(from: &ClusterNode, way: Way, name: &str, pid: Pid, body: &[u8]) -> Result<(), AckError> {
    let sent = match way {
        Way::Acked => return from.send_acked("there", name, body, ms(1_000)).await,
        Way::Name => from.send("there", name, body).await,
        Way::Unordered => from.send_unordered("there", name, body).await,
        Way::Datagram => from.send_datagram("there", name, body),
        Way::Global => from.send_global(name, body).await,
        Way::Pid => from.runtime().send(pid, body.to_vec()).await,
    };
    Ok(sent?)
}

async fn arguments(here: &ClusterNode, there: &ClusterNode, max: usize) -> Checked {
    let sizes = Log::default();
    let log = sizes.clone();
    there.register_spawnable("factory", move |runtime, args| {
        // A process besides the child must run too.
        let log = log.clone();
        runtime.spawn(move |_| async move { log.push(args.len()) });
        idle(runtime)
    });

    let child = here.spawn_remote("there", "factory", vec![0; max]).await?;
    expect(
        "the node of a pid",
        [here, there].map(|it| it.runtime().node_of(child)).to_vec(),
        vec![Some(there.id().name.clone()); 2],
    )?;
    let refused = here.spawn_remote("there", "factory", vec![0; max + 1]).await;
    expect("large arguments", refused, Err(SpawnError::NotSent(SendError::TooLarge { len: max + 1, max })))?;
    expect("the arguments of the factory", sizes.take(), vec![max])
}

async fn reasons(dice: &mut Dice, here: &ClusterNode, there: &ClusterNode) -> Checked {
    let watcher = Recorder::start(here.runtime());
    let kinds: [fn(String) -> ExitReason; 2] = [ExitReason::custom, |text| ExitReason::Panic(text.into())];

    for reason in kinds {
        let letters = dice.pick(&[0, 17, 2_048, 2_049, 9_000]);
        let victim = idle(there.runtime());
        here.runtime().link(watcher.pid, victim);
        here.runtime().monitor(watcher.pid, victim);
        calm().await;

        for pid in [victim, watcher.pid] {
            there.runtime().exit(pid, reason("ß".repeat(letters)));
        }
        calm().await;
        let cut = reason("ß".repeat(letters.min(2_048)));
        expect(
            "reasons that have at most 4,096 bytes",
            watcher.take_reasons().iter().filter(|it| **it == cut).count(),
            3,
        )?;
    }
    Ok(())
}
