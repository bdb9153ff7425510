//! What a process can do besides messages: children, blocking work, timers for casts, yields, and dropping old messages.

use std::time::Duration;

use regatta::actor::{self, BlockingError, MailboxLimits, OverflowPolicy, ProcessStatus, SpawnOptions};
use regatta::{Context, ExitReason, Next, Received, ReplyTo, Server};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Lab, Log, inside};
use crate::drills::support::{Checked, drain, expect, expect_some, ms, number_of, panic_as_asked, settle};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let limits = MailboxLimits {
        messages_max: dice.within(4..=8),
        bytes_max: dice.pick(&[40, 1_000]),
        policy: OverflowPolicy::DropOldest,
    };
    let own = Dice::new(dice.within(0..=999_999));
    inside(&lab.runtime().mailbox(limits).build(), move |context| drop_oldest(own, context, limits)).await?;

    inside(&lab.runtime().build(), |mut context| async move {
        children(&mut dice, &mut context).await?;
        own_state(&mut context).await?;
        fairness(&mut context).await?;
        timers(&mut dice, &mut context).await?;
        crowd(&mut dice, &context).await
    })
    .await
}

async fn drop_oldest(mut dice: Dice, mut context: Context, limits: MailboxLimits) -> Checked {
    let skipped = dice.below(3);
    let mut queue: Vec<Vec<u8>> = Vec::new();

    for number in 0..20 {
        if usize::from(number) == skipped {
            context.recv_match_timeout(Duration::ZERO, |_| false).await;
        }
        let body = vec![number; dice.within(1..=10) as usize];
        context.try_send(context.pid(), body.clone())?;

        queue.push(body);
        while queue.len() as u64 > limits.messages_max || queue.concat().len() as u64 > limits.bytes_max {
            queue.remove(skipped);
        }
    }

    expect("the dropped messages", context.runtime().stats().dropped_overflow, 20 - queue.len() as u64)?;
    expect(
        "the kept messages",
        drain(&mut context).await,
        queue.into_iter().map(|body| Received::Message(body.into())).collect(),
    )
}

async fn children(dice: &mut Dice, context: &mut Context) -> Checked {
    let runtime = context.runtime().clone();
    let mut reasons = [ExitReason::Shutdown, ExitReason::custom("first"), ExitReason::Killed];
    dice.shuffle(&mut reasons);
    let first = reasons[0].clone();

    let (child, reference) = context.spawn_monitor(|context| async move {
        for reason in reasons {
            context.exit(context.pid(), reason);
        }
        ExitReason::custom("its own")
    });
    expect(
        "the parent",
        runtime.process_info(child.pid()).and_then(|info| info.parent),
        Some(context.pid()),
    )?;
    expect("the reason that counts", &child.join().await, &first)?;
    runtime.demonitor(context.pid(), reference);
    expect(
        "a `Down` after `Runtime::demonitor`",
        drain(context).await,
        vec![Received::Down { reference, pid: child.pid(), reason: first }],
    )?;

    let held = runtime.spawn_with(SpawnOptions { held: true, ..SpawnOptions::default() }, |_| async {
        Err::<(), _>("failed")
    });
    settle().await;
    expect(
        "a held process",
        runtime.process_info(held.pid()).map(|info| info.status),
        Some(ProcessStatus::Suspended),
    )?;
    expect("its handle", runtime.process_handle(held.pid()).map(|it| it.pid()), Some(held.pid()))?;
    expect("two releases", [(); 2].map(|()| runtime.release(held.pid())), [true, false])?;
    expect("the reason of an error", held.join().await, ExitReason::custom("failed"))
}

async fn own_state(context: &mut Context) -> Checked {
    let runtime = context.runtime().clone();
    context.set_label("label");
    let info = expect_some("its own snapshot", runtime.process_info(context.pid()))?;
    expect(
        "its own state",
        (info.status, info.label.as_deref(), info.trap_exit),
        (ProcessStatus::Running, Some("label"), false),
    )?;

    context.register("me")?;
    context.send_named("me", vec![1])?;
    expect("a message by name", number_of(&context.recv_match(|_| true).await), Some(1))?;
    expect("giving up a name twice", [(); 2].map(|()| context.unregister("me")), [true, false])?;

    let aliases = [context.alias(), context.alias_once()];
    expect("the aliases", runtime.stats().aliases, 2)?;
    expect(
        "`unalias`",
        (aliases.map(|alias| context.unalias(alias)), runtime.stats().aliases),
        ([true; 2], 0),
    )?;

    let work = context.spawn_blocking(move || (actor::current(), runtime.stats().blocking_tasks));
    expect("blocking work", work.await, Ok((Some(context.pid()), 1)))?;
    expect(
        "its panic",
        context.spawn_blocking::<(), _>(|| panic_as_asked()).await,
        Err(BlockingError::Panicked("as asked".to_owned())),
    )?;
    expect("blocking work that is left", context.runtime().stats().blocking_tasks, 0)
}

/// Counts the operations until another process has had its turn.
async fn fairness(context: &mut Context) -> Checked {
    // A receive that has to wait starts the count again.
    context.recv_timeout(ms(1)).await;

    for is_sending in [true, false] {
        context.yield_now().await;
        let other = context.spawn(|_| async {}).pid();
        let mut in_a_row = 0;

        for _ in 0..300 {
            if is_sending {
                context.send(context.pid(), vec![]).await?;
            } else {
                context.recv().await;
            }
            if context.runtime().is_alive(other) {
                in_a_row += 1;
            }
        }
        expect("sends or receives before a yield", in_a_row, 256)?;
    }
    Ok(())
}

async fn timers(dice: &mut Dice, context: &mut Context) -> Checked {
    let runtime = context.runtime().clone();
    let period = ms(dice.within(3..=50));
    let log = Log::default();
    let clerk = context.start::<Clerk>(log.clone()).await?;

    runtime.cast_interval(&clerk, 1, period);
    runtime.cast_after(&clerk, 2, period + ms(1));
    let own = context.send_self_every(vec![1], period);
    context.send_self_after(vec![2], period + ms(1));
    expect("the timers", (runtime.timer_count(), runtime.stats().timers), (4, 4))?;
    sleep(3 * period + ms(1)).await;
    expect("timed casts", log.take(), vec![1, 2, 1, 1])?;
    expect("timed messages", drain(context).await.iter().filter_map(number_of).collect(), vec![1, 2, 1, 1])?;
    expect("the time that was left", runtime.cancel_timer(own), Some(period - ms(1)))?;

    runtime.stop(&clerk, ExitReason::Normal).await?;
    sleep(period).await;
    expect("the timers of a server that has ended", runtime.timer_count(), 0)?;

    let began = Instant::now();
    let napper = runtime.spawn_server::<Napper>(Default::default(), period);
    expect(
        "the end of an idle server",
        (napper.join().await, began.elapsed()),
        (ExitReason::Normal, 2 * period - ms(1)),
    )
}

/// More processes and timers than fit into one part of a table or a queue.
async fn crowd(dice: &mut Dice, context: &Context) -> Checked {
    let runtime = context.runtime();
    let began = Instant::now();
    let woken = Log::default();
    let mut expected = Vec::new();

    for _ in 0..dice.spread(50..=1_500) {
        let time = ms(dice.within(3..=40));
        let woken = woken.clone();
        let process = context.spawn(move |mut context| async move {
            context.recv_timeout(time).await;
            woken.push((context.pid(), began.elapsed()));
        });
        expected.push((process.pid(), time));
    }
    settle().await;
    expect(
        "all are listed",
        runtime.processes().iter().skip(1).eq(expected.iter().map(|(pid, _)| pid)),
        true,
    )?;

    for (pid, time) in expected.iter_mut().filter(|_| dice.happens(0.6)) {
        context.try_send(*pid, vec![])?;
        *time = began.elapsed();
    }
    sleep(ms(40)).await;
    let mut woken = woken.take();
    woken.sort_unstable();
    expect(
        "a process that woke at another time",
        expected.iter().zip(&woken).find(|(due, woke)| due != woke),
        None,
    )?;
    expect("processes and timers that are left", (runtime.process_count(), runtime.timer_count()), (1, 0))
}

/// Gets one cast just before it would be idle for too long.
struct Napper(Duration);

impl Server for Napper {
    type Args = Duration;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(timeout: Duration, context: &mut Context) -> Result<Self, ExitReason> {
        context.cast_self_after::<Self>((), timeout - ms(1));
        Ok(Self(timeout))
    }

    async fn call(&mut self, (): (), _: ReplyTo<Self>, _: &mut Context) -> Next {
        Next::Continue
    }

    fn idle_timeout(&self) -> Option<Duration> {
        Some(self.0)
    }
}
