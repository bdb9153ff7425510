//! The life of a server: each way to start and to end, with and without a link.

use std::sync::Arc;

use parking_lot::Mutex;
use regatta::server::{ServerOptions, StartError};
use regatta::{Context, ExitReason, Next, Received, ReplyTo, Server, ServerRef};
use serde::{Deserialize, Serialize};

use crate::checks::{Mismatch, drain, expect, panic_as_asked, settle};
use crate::dice::Dice;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    Succeeds,
    Fails,
    Panics,
    NameIsTaken,
}

#[derive(Clone, Copy)]
enum End {
    Stop,
    Order(Order),
    ParentExit,
    Kill,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Order {
    Note(u8),
    /// Receives a message before it goes on.
    Receive,
    Quit,
    Panic,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Event {
    Handled(Order),
    Terminated(ExitReason),
}

#[derive(Clone)]
struct Probe {
    start: Start,
    traps: bool,
    log: Arc<Mutex<Vec<Event>>>,
}

pub(super) async fn run(mut dice: Dice, mut context: Context) -> Result<(), Mismatch> {
    let runtime = context.runtime().clone();
    let name = format!("probe of {}", context.pid());
    let start = dice.pick(&[
        Start::Succeeds,
        Start::Succeeds,
        Start::Succeeds,
        Start::Fails,
        Start::Panics,
        Start::NameIsTaken,
    ]);
    let probe = Probe { start, traps: dice.happens(0.5), log: Arc::default() };

    context.trap_exit(true);
    let owner = (start == Start::NameIsTaken && context.register(&name).is_ok()).then(|| context.pid());
    let started = context.start_link_with::<Probe>(ServerOptions::named(&name), probe.clone()).await;
    let error = match start {
        Start::Succeeds => None,
        Start::Fails => Some(StartError::Init(own_reason())),
        Start::Panics => Some(StartError::Init(panic_reason())),
        Start::NameIsTaken => Some(StartError::Taken { by: context.pid() }),
    };
    expect("the error of the start", started.as_ref().err(), error.as_ref())?;

    let mut exits = Vec::new();
    if let Ok(server) = started {
        expect("the owner of the name", runtime.whereis(&name), server.pid())?;
        let reason = serve(&mut dice, &context, &server, &probe).await?;
        exits.extend(server.pid().map(|from| Received::Exit { from, reason }));
    }

    expect("the owner of the name in the end", runtime.whereis(&name), owner)?;
    // An exit that should not come needs the time to show.
    settle().await;
    expect("what the parent receives", drain(&mut context).await, exits)
}

/// Gives it orders, ends it, and returns the reason with which it should have ended.
async fn serve(
    dice: &mut Dice,
    context: &Context,
    server: &ServerRef<Probe>,
    probe: &Probe,
) -> Result<ExitReason, Mismatch> {
    let runtime = context.runtime();
    let pid = server.pid().expect("it was started here");
    let mut orders: Vec<_> = (0..dice.within(0..=4) as u8).map(Order::Note).collect();
    orders.insert(dice.below(orders.len() + 1), Order::Receive);

    for order in &orders {
        expect("a cast", context.cast(server, *order).await, Ok(()))?;
        if dice.happens(0.3) {
            settle().await;
        }
    }
    expect("a message", context.try_send(pid, vec![0]), Ok(()))?;

    let end = dice.pick(&[
        End::Stop,
        End::Order(Order::Quit),
        End::Order(Order::Panic),
        End::ParentExit,
        End::Kill,
    ]);
    let (reason, terminates) = match end {
        End::Stop => {
            expect("`stop`", runtime.stop(server, own_reason()).await, Ok(own_reason()))?;
            (own_reason(), true)
        }
        End::Order(order) => {
            orders.push(order);
            expect("a cast", context.cast(server, order).await, Ok(()))?;
            if order == Order::Quit { (own_reason(), true) } else { (panic_reason(), false) }
        }
        End::ParentExit | End::Kill => {
            let is_kill = matches!(end, End::Kill);
            let reason = if is_kill { ExitReason::Killed } else { ExitReason::Shutdown };
            settle().await;
            context.exit(pid, reason.clone());
            (reason, !is_kill)
        }
    };

    settle().await;
    let handled = orders.into_iter().map(Event::Handled);
    let expected = handled.chain(terminates.then(|| Event::Terminated(reason.clone()))).collect();
    expect("what the server did", probe.log.lock().clone(), expected)?;
    Ok(reason)
}

fn own_reason() -> ExitReason {
    ExitReason::custom("as asked")
}

fn panic_reason() -> ExitReason {
    ExitReason::Panic("as asked".into())
}

impl Server for Probe {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = Order;

    async fn init(probe: Self, context: &mut Context) -> Result<Self, ExitReason> {
        context.trap_exit(probe.traps);
        match probe.start {
            Start::Fails => Err(own_reason()),
            Start::Panics => panic_as_asked(),
            Start::Succeeds | Start::NameIsTaken => Ok(probe),
        }
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }

    async fn cast(&mut self, order: Order, context: &mut Context) -> Next {
        self.log.lock().push(Event::Handled(order));
        match order {
            Order::Note(_) => {}
            Order::Receive => drop(context.recv().await),
            Order::Quit => return Next::Stop(own_reason()),
            Order::Panic => panic_as_asked(),
        }
        Next::Continue
    }

    async fn terminate(&mut self, reason: &ExitReason, _: &mut Context) {
        self.log.lock().push(Event::Terminated(reason.clone()));
    }
}
