//! Small `Limits`, which ordinary use reaches and then exceeds.

use regatta::attach::AttachError;
use regatta::cluster::{ConnectError, RegisterGlobalError, Role, SpawnError};
use regatta::{ClusterNode, ExitReason, Limits, SendError};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Lab, Log, Recorder, calm, connect, idle};
use crate::drills::support::{Checked, expect, expect_some, expect_within, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let max = dice.within(2..=6) as usize;
    match dice.below(3) {
        0 => watches(&mut dice, &mut lab, max).await?,
        1 => names(&mut dice, &mut lab, max).await?,
        _ => calls(&mut lab, max).await?,
    }
    if dice.happens(0.3) { queue(&mut dice, &mut lab).await } else { arrivals(&mut dice, &mut lab).await }
}

/// Connects `free` to `bound`, whose limits are changed.
async fn pair(lab: &mut Lab, change: impl FnOnce(&mut Limits)) -> Checked<(ClusterNode, ClusterNode)> {
    let mut limits = Limits::default();
    change(&mut limits);
    let free = lab.node("free")?;
    let bound = lab.node_with("bound", |it| it.limits(limits))?;
    connect(&free, &bound).await?;
    Ok((free, bound))
}

async fn expect_closed(what: &str, node: &ClusterNode, is_closed: bool) -> Checked {
    calm().await;
    expect(&format!("a connection with {what} has closed"), node.stats().connections_down > 0, is_closed)
}

async fn watches(dice: &mut Dice, lab: &mut Lab, max: usize) -> Checked {
    // Each link or monitor counts as 100 bytes.
    let by_memory = dice.happens(0.4);
    let (free, bound) = pair(lab, |it| {
        if by_memory { it.held_bytes_max = 100 * max } else { it.watches_per_connection_max = max }
    })
    .await?;
    let runtime = free.runtime();
    let watcher = Recorder::start(runtime);

    // Those that have ended in any way do not count.
    for _ in 0..10 {
        let mut sides = [runtime, bound.runtime()];
        dice.shuffle(&mut sides);
        let [one, other] = sides.map(idle);
        sides[0].link(one, other);
        let monitor = expect_some("a monitor", sides[0].monitor(one, other))?;
        calm().await;
        if dice.happens(0.4) {
            sides[0].demonitor(one, monitor);
            sides[0].unlink(one, other);
        } else {
            runtime.kill(dice.pick(&[one, other]));
        }
        calm().await;
    }

    for count in 1..=max + 1 {
        if dice.happens(0.5) {
            runtime.link(watcher.pid, idle(bound.runtime()));
        } else {
            runtime.monitor(watcher.pid, idle(bound.runtime()));
        }
        expect_closed(&format!("{count} of {max} links and monitors"), &bound, count > max).await?;
    }
    expect("their reasons", watcher.take_reasons(), vec![ExitReason::NoConnection; max + 1])
}

async fn names(dice: &mut Dice, lab: &mut Lab, max: usize) -> Checked {
    let (free, bound) = pair(lab, |it| it.names_per_peer_max = max).await?;
    let mut claim = |node: &ClusterNode| -> Checked<_> {
        let pid = idle(node.runtime());
        if dice.happens(0.5) {
            node.try_register_global(pid.to_string(), pid)?;
        } else {
            node.runtime().join_group("group", pid)?;
        }
        Ok(pid)
    };

    for _ in 0..max {
        for node in [&free, &bound] {
            let passing = claim(node)?;
            calm().await;
            node.runtime().kill(passing);
            calm().await;
            claim(node)?;
        }
    }
    expect_closed("as many names as it may have", &bound, false).await?;

    let extra = idle(bound.runtime());
    expect(
        "a name too many",
        bound.try_register_global("extra", extra),
        Err(RegisterGlobalError::TooMany { max }),
    )?;
    bound.runtime().join_group("extra", extra)?;
    calm().await;
    expect(
        "a membership too many",
        (bound.stats().memberships_unannounced, free.runtime().group_members("extra")),
        (1, vec![]),
    )?;
    claim(&free)?;
    expect_closed("a name too many", &bound, true).await
}

async fn calls(lab: &mut Lab, max: usize) -> Checked {
    let (free, bound) = pair(lab, |it| {
        it.calls_max = max;
        it.call_timeout = ms(300);
    })
    .await?;
    lab.network.cut_off(free.local_addr()?);

    let began = Instant::now();
    let ends = Log::default();
    for _ in 0..max {
        let node = bound.clone();
        let ends = ends.clone();
        bound
            .runtime()
            .spawn(move |_| async move { ends.push((node.remote_pids("free").await, began.elapsed())) });
    }
    calm().await;
    expect("a query too many", bound.remote_pids("free").await, Err(AttachError::TooManyCalls))?;
    expect(
        "a spawn too many",
        bound.spawn_remote("free", "any", vec![]).await,
        Err(SpawnError::TooManyCalls),
    )?;

    sleep(ms(300)).await;
    expect("queries without an answer", ends.take(), vec![(Err(AttachError::Timeout), ms(300)); max])?;
    lab.network.heal();
    sleep(ms(1_500)).await;
    expect("a later query", bound.remote_pids("free").await, Ok(vec![]))
}

/// One sender fills the queue and its part of the reserve, before the node can send anything.
async fn queue(dice: &mut Dice, lab: &mut Lab) -> Checked {
    let high = dice.within(100..=300) as usize * 1_000;
    let (free, bound) = pair(lab, |it| {
        it.queue_bytes_high = high;
        it.queue_bytes_low = high / 4;
    })
    .await?;
    let receiver = Recorder::start(free.runtime());
    let send = || bound.runtime().try_send(receiver.pid, vec![0; 1_000]);

    for _ in 0..2 {
        let accepted = (0..1_000).take_while(|_| send().is_ok()).count();
        expect("a send to a full queue", send(), Err(SendError::Busy))?;
        let queued = bound.connections().iter().map(|it| it.queued_bytes).sum();
        expect_within("the queued bytes", queued, high + 16_384..=high + 19_000)?;
        expect_within("the bytes of a queued message", queued / accepted.max(1), 1_000..=1_100)?;

        sleep(ms(1_000)).await;
        expect("the messages that arrive", receiver.take().len(), accepted)?;
    }
    Ok(())
}

/// Three clients dial at the same time.
async fn arrivals(dice: &mut Dice, lab: &mut Lab) -> Checked {
    let max = dice.within(1..=3) as usize;
    let mut limits = Limits::default();
    match dice.below(3) {
        0 => limits.clients_max = max,
        1 => limits.half_open_max = max,
        _ => limits.half_open_max_per_address = max,
    }
    match dice.below(3) {
        0 => limits.half_open_retry = 0,
        1 => limits.half_open_retry_per_address = 0,
        _ => {}
    }

    let node = lab.node_with("bound", |it| it.limits(limits))?;
    let address = node.local_addr()?;
    let identity = lab.identity(Role::Operator, "ann")?;
    let clients = [lab.client(&identity)?, lab.client(&identity)?, lab.client(&identity)?];
    let dials: [_; 3] =
        tokio::join!(clients[0].connect(address), clients[1].connect(address), clients[2].connect(address))
            .into();

    let refused = dials.iter().filter(|dial| matches!(dial, Err(ConnectError::Refused(_)))).count();
    expect("admitted and refused clients", (node.connections().len(), refused), (max, 3 - max))?;
    expect("the count of refusals", node.stats().handshakes_refused, refused as u64)?;

    let other = lab.identity(Role::Operator, "bob")?;
    connect(&lab.client(&other)?, &node).await
}
