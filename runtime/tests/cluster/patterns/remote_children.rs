//! What a supervisor waits for. Most supervisors here allow no restart at all.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use regatta::prelude::*;
use regatta::server::CALL_TIMEOUT;

use super::world::{NAMINGS, Naming, Worker, each_setting};

#[test]
fn a_child_whose_init_fails_on_one_node_gets_its_name_on_the_next() {
    each_setting(|mut caller| async move {
        for naming in NAMINGS {
            caller.name.push('+');
            Worker { fails: true, ..caller.worker(&caller.b, naming) }.offer();
            let counts = caller.worker(&caller.c, naming).offer();

            let supervisor = caller.supervise(0, caller.remote_child(&["b", "c"], naming)).await;
            let child = caller.next_child(&supervisor, None).await;
            assert_eq!(caller.c.runtime().whereis(&caller.name), Some(child), "{naming:?}");
            assert_eq!(counts.refused.load(SeqCst), 0, "{naming:?}");
        }
    });
}

#[test]
fn the_next_child_starts_after_the_init_of_a_remote_child() {
    each_setting(|caller| async move {
        for node in [&caller.a, &caller.b] {
            let init_time = Some(Duration::from_millis(50));
            let counts = Worker { init_time, ..caller.worker(node, Naming::Local) }.offer();
            let next = ChildSpec::from_fn("next", move |ctx| {
                assert_eq!(counts.started.load(SeqCst), 1);
                Box::pin(async { Ok(ctx.spawn_link(|_| std::future::pending::<()>()).pid()) })
            });

            let spec = SupervisorSpec::new(Strategy::RestForOne)
                .child(caller.remote_child(&[node.name()], Naming::Local))
                .child(next);
            let supervisor = caller.ctx.start::<Supervisor>(spec).await.expect("both start");
            assert_eq!(
                supervisor.count_children(caller.a.runtime()).await.map(|counts| counts.active),
                Ok(2)
            );
        }
    });
}

#[test]
fn a_supervisor_waits_for_a_factory_that_is_registered_later() {
    each_setting(|caller| async move {
        let supervisor = caller.supervise(0, caller.remote_child(&["b"], Naming::Registered)).await;
        assert_eq!(caller.child(&supervisor).await, None);

        caller.worker(&caller.b, Naming::Registered).offer();
        assert!(caller.b.runtime().is_alive(caller.next_child(&supervisor, None).await));
    });
}

#[test]
fn a_supervisor_waits_if_its_child_ends_while_its_only_node_is_leaving() {
    each_setting(|mut caller| async move {
        caller.worker(&caller.b, Naming::Registered).offer();
        let supervisor = caller.supervise(0, caller.remote_child(&["b"], Naming::Registered)).await;
        let child = caller.child(&supervisor).await.expect("it runs");

        // A process with an unread message keeps the node from becoming idle.
        let busy = caller.b.runtime().spawn(|_| std::future::pending::<()>());
        caller.b.runtime().try_send(busy.pid(), "unread").expect("it runs");
        caller.meet().await;
        let _leaving = caller.b.leave(Duration::from_secs(100));

        caller.kill(child).await;
        assert_eq!(caller.child(&supervisor).await, None);
    });
}

#[test]
fn a_child_moves_on_when_the_runtime_of_its_connected_node_shuts_down() {
    each_setting(|caller| async move {
        caller.worker(&caller.b, Naming::Registered).offer();
        let counts = caller.worker(&caller.c, Naming::Registered).offer();
        let supervisor = caller.supervise(0, caller.remote_child(&["b", "c"], Naming::Registered)).await;
        let first = caller.child(&supervisor).await;

        if caller.meet().await {
            caller.b.runtime().shutdown().await;
        }
        assert!(caller.c.runtime().is_alive(caller.next_child(&supervisor, first).await));
        assert_eq!(counts.refused.load(SeqCst), 0);
    });
}

#[test]
fn a_request_to_start_a_child_waits_longer_than_a_call_may_take() {
    each_setting(|caller| async move {
        let runtime = caller.a.runtime();
        let mut worker = caller.worker(&caller.a, Naming::Local);
        if caller.meet().await {
            let spec = SupervisorSpec::new(Strategy::Dynamic);
            runtime.start_with::<Supervisor>(ServerOptions::named("all"), spec).await.expect("it starts");
            worker.init_time = Some(CALL_TIMEOUT + Duration::from_millis(100));
        }
        caller.meet().await;

        let supervisor = ServerRef::<Supervisor>::named("all").expect("a name");
        let child = supervisor.start_child(runtime, worker.spec()).await.expect("it starts");
        assert_eq!(runtime.whereis(&caller.name), Some(child));
    });
}
