//! Names after the end of their process, and names that a process has already.

use std::sync::atomic::Ordering::SeqCst;

use regatta::cluster::ConfirmName;
use regatta::prelude::*;
use regatta::server::StartError;

use super::world::{NAMINGS, Naming, Worker, each_setting};

#[test]
fn a_restarted_child_gets_each_kind_of_name_at_its_first_attempt() {
    each_setting(|mut caller| async move {
        for naming in NAMINGS {
            let supervisor = caller.supervise(3, caller.worker(&caller.a, naming).spec()).await;
            for _ in 0..3 {
                let child = caller.child(&supervisor).await.expect("it runs");
                caller.kill(child).await;
                assert_ne!(caller.a.whereis_global_pid(&caller.name), Some(child), "{naming:?}");
            }
            let child = caller.child(&supervisor).await.expect("it runs");
            assert_eq!(caller.a.runtime().whereis(&caller.name), Some(child), "{naming:?}");
            caller.a.runtime().stop(&supervisor, ExitReason::Shutdown).await.expect("it runs");
        }
    });
}

#[test]
fn a_stand_by_on_another_node_takes_the_name_at_the_down_of_its_holder() {
    each_setting(|mut caller| async move {
        for round in 0..10 {
            let name = format!("{}/{round}", caller.name);
            let holder = caller.b.runtime().spawn(|_| std::future::pending::<()>()).pid();
            let token = caller.b.register_global_confirmed(&name, holder, ConfirmName::default()).await;
            let token = token.expect("the name is free");
            caller.kill(holder).await;

            assert_eq!(caller.a.whereis_global(&name), None);
            if round % 2 == 0 {
                assert_eq!(caller.a.try_register_global(&name, caller.ctx.pid()), Ok(()));
            } else {
                let next =
                    caller.a.register_global_confirmed(&name, caller.ctx.pid(), ConfirmName::default()).await;
                assert!(next.expect("the holder has ended") > token);
            }
        }
    });
}

#[test]
fn after_a_failed_start_another_thread_finds_the_name_free() {
    each_setting(|caller| async move {
        let failing = [Naming::Local, Naming::Registered]
            .map(|naming| Worker { fails: true, ..caller.worker(&caller.a, naming) });
        let starts = async move {
            for worker in failing.iter().cycle().take(100) {
                let runtime = worker.node.runtime();
                let started = runtime.start_with::<Worker>(worker.options(), worker.clone()).await;
                assert_eq!(started.err(), Some(StartError::Init(ExitReason::custom("as asked"))));
                assert_eq!(
                    [runtime.whereis(&worker.name), worker.node.whereis_global_pid(&worker.name)],
                    [None; 2]
                );
            }
        };
        let tokio = tokio::runtime::Handle::current();
        tokio::task::spawn_blocking(move || tokio.block_on(starts)).await.expect("each start fails as asked");
    });
}

#[test]
fn a_process_has_one_name_in_every_way_and_keeps_it_until_the_last_way_ends() {
    each_setting(|caller| async move {
        let name = &caller.name;
        let me = caller.ctx.pid();
        let confirm = || caller.a.register_global_confirmed(name, me, ConfirmName::default());
        let holders = || [caller.a.runtime().whereis(name), caller.a.whereis_global_pid(name)];

        assert_eq!(caller.ctx.register(name), Ok(()));
        assert_eq!(caller.a.try_register_global(name, me), Ok(()));
        let token = confirm().await.expect("it has the name itself");
        assert_eq!(caller.a.try_register_global(name, me), Ok(()));
        assert_eq!(confirm().await, Ok(token));

        assert!(caller.ctx.unregister(name));
        assert_eq!(holders(), [Some(me); 2]);
        assert_eq!(caller.ctx.register(name), Ok(()));
        assert!(caller.a.unregister_global(name));
        assert_eq!(holders(), [Some(me), None]);
    });
}

#[test]
fn of_three_starts_under_one_global_name_one_runs_and_every_node_knows_it_at_once() {
    each_setting(|caller| async move {
        for round in 0..10 {
            let name = format!("{}/{round}", caller.name);
            let worker = caller.worker(&caller.a, Naming::Started);
            let start = async |node: &ClusterNode| match node
                .runtime()
                .start_global::<Worker>(&name, ServerOptions::default(), worker.clone())
                .await
            {
                Ok(server) => {
                    let seen = [&caller.a, &caller.b, &caller.c].map(|node| node.whereis_global_pid(&name));
                    assert_eq!(seen, [server.pid(); 3]);
                }
                Err(error) => assert!(matches!(error, StartError::Taken { .. }), "{error}"),
            };

            tokio::join!(start(&caller.a), start(&caller.b), start(&caller.c));
            assert_eq!(worker.counts.started.load(SeqCst), 1);
        }
    });
}
