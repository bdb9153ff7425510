//! A nested tree of local and global servers, which its node or its owner stops.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::prelude::*;
use regatta::supervisor::Shutdown;
use tokio::time::{sleep, timeout};

use super::Caller;
use crate::checks::{Checked, expect};

/// Long enough to meet the node that leaves at the end of a file.
const RUNS_FOR: Duration = Duration::from_secs(3);

/// The servers of one tree, in the order of their events.
#[derive(Default)]
struct Diary {
    started: Vec<Pid>,
    terminated: Vec<Pid>,
}

#[derive(Clone)]
struct Part {
    diary: Arc<Mutex<Diary>>,
    traps_exits: bool,
    terminate_ms: u64,
}

pub(super) async fn run(caller: &mut Caller) -> Checked {
    let runtime = caller.node.runtime().clone();
    let diary = Arc::default();
    let spec = draw_tree(caller, &diary, &caller.name.clone(), 2);
    let root = runtime.start::<Supervisor>(spec).await?;
    let monitor = caller.context.monitor(root.pid().expect("it was started here"));
    let started = diary.lock().started.clone();
    let parts: Vec<_> = started.iter().filter_map(|pid| runtime.process(*pid)).collect();

    if timeout(RUNS_FOR, caller.down(monitor)).await.is_err() {
        runtime.stop(&root, ExitReason::Shutdown).await?;
    }
    // Only the deadline of a node's end kills a part.
    for part in parts {
        if part.join().await == ExitReason::Killed {
            return Ok(());
        }
    }

    // A part that has waited for its node's peers has started out of turn.
    let mut terminated = diary.lock().terminated.clone();
    terminated.retain(|pid| started.contains(pid));
    terminated.reverse();
    expect("the servers that have finished `terminate`, the last first", terminated, started)
}

fn draw_tree(caller: &mut Caller, diary: &Arc<Mutex<Diary>>, path: &str, depth: u8) -> SupervisorSpec {
    let strategy = caller.dice.pick(&[Strategy::OneForOne, Strategy::OneForAll, Strategy::RestForOne]);
    let mut spec = SupervisorSpec::new(strategy);
    for number in 0..caller.dice.within(1..=3) {
        let id = format!("{path}/{number}");
        let part = Part {
            diary: diary.clone(),
            traps_exits: caller.dice.happens(0.3),
            terminate_ms: caller.dice.pick(&[0, 5, 20]),
        };
        let child = if depth > 0 && caller.dice.happens(0.3) {
            let below = draw_tree(caller, diary, &id, depth - 1);
            ChildSpec::supervisor(id, below)
        } else if caller.dice.happens(0.5) {
            ChildSpec::global_server::<Part>(id, ServerOptions::default(), move || part.clone())
        } else {
            ChildSpec::server::<Part>(id, ServerOptions::default(), move || part.clone())
        };
        // A pause of the node could outlast any timeout.
        spec = spec.child(child.shutdown(Shutdown::Infinity));
    }
    spec
}

impl Server for Part {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(part: Self, context: &mut Context) -> Result<Self, ExitReason> {
        context.trap_exit(part.traps_exits);
        part.diary.lock().started.push(context.pid());
        Ok(part)
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, context: &mut Context) {
        sleep(Duration::from_millis(self.terminate_ms)).await;
        self.diary.lock().terminated.push(context.pid());
    }
}
