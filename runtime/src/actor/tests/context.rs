//! What a process does with its own context: its children, its state, and its turns.

use super::world::{ms, seeded};
use crate::actor::ProcessStatus;
use crate::{ExitReason, Received, Runtime};

#[test]
fn a_child_has_its_parent_and_its_down_outlasts_a_demonitor_from_outside() {
    seeded(async |rng| {
        let mut rng = rng.fork();
        let process = Runtime::new().spawn(move |mut ctx| async move {
            let rt = ctx.runtime().clone();
            let mut reasons = [ExitReason::Shutdown, ExitReason::custom("first"), ExitReason::Killed];
            rng.shuffle(&mut reasons);
            let first = reasons[0].clone();

            let (child, reference) = ctx.spawn_monitor(|ctx| async move {
                for reason in reasons {
                    ctx.exit(ctx.pid(), reason);
                }
                ExitReason::custom("its own")
            });
            assert_eq!(rt.process_info(child.pid()).and_then(|info| info.parent), Some(ctx.pid()));
            assert_eq!(child.join().await, first, "the reason that counts");
            rt.demonitor(ctx.pid(), reference);
            assert_eq!(
                ctx.recv_timeout(ms(0)).await,
                Some(Received::Down { reference, pid: child.pid(), reason: first }),
                "a `Down` after `Runtime::demonitor`"
            );
            assert_eq!(ctx.recv_timeout(ms(0)).await, None);
        });
        assert_eq!(process.join().await, ExitReason::Normal);
    });
}

#[tokio::test(start_paused = true)]
async fn a_process_sees_its_own_state_names_and_aliases() {
    let process = Runtime::new().spawn(move |mut ctx| async move {
        let rt = ctx.runtime().clone();
        ctx.set_label("label");
        let info = rt.process_info(ctx.pid()).expect("its own snapshot");
        assert_eq!(
            (info.status, info.label.as_deref(), info.trap_exit),
            (ProcessStatus::Running, Some("label"), false)
        );

        ctx.register("me").expect("the name is free");
        ctx.send_named("me", vec![1]).expect("it is sent");
        assert_eq!(ctx.recv_match(|_| true).await, Received::Message(vec![1].into()), "a message by name");
        assert_eq!([(); 2].map(|()| ctx.unregister("me")), [true, false], "giving up a name twice");

        let aliases = [ctx.alias(), ctx.alias_once()];
        assert_eq!(rt.stats().aliases, 2);
        assert_eq!((aliases.map(|alias| ctx.unalias(alias)), rt.stats().aliases), ([true; 2], 0));
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test(start_paused = true)]
async fn a_process_yields_after_256_sends_or_receives() {
    let process = Runtime::new().spawn(move |mut ctx| async move {
        // A receive that has to wait starts the count again.
        ctx.recv_timeout(ms(1)).await;

        for is_sending in [true, false] {
            ctx.yield_now().await;
            let other = ctx.spawn(|_| async {}).pid();
            let mut in_a_row = 0;

            for _ in 0..300 {
                if is_sending {
                    ctx.send(ctx.pid(), vec![]).await.expect("it is sent");
                } else {
                    ctx.recv().await;
                }
                if ctx.runtime().is_alive(other) {
                    in_a_row += 1;
                }
            }
            assert_eq!(in_a_row, 256, "sends or receives before a yield");
        }
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}
