//! What holds when a spawn has returned, on another node and on the caller's own.

use std::sync::atomic::Ordering::SeqCst;

use regatta::SpawnRemote;
use regatta::cluster::{SpawnError, SpawnRefusal};
use regatta::prelude::*;

use super::world::{Naming, Worker, each_setting, factory};

#[test]
fn the_link_and_the_monitor_of_a_child_that_ends_in_its_factory_fire_once_with_its_reason() {
    each_setting(|mut caller| async move {
        caller.ctx.trap_exit(true);
        for node in [&caller.a, &caller.b] {
            node.register_spawnable(&caller.name, |runtime, _| {
                let body =
                    |_| -> std::future::Ready<()> { std::panic::resume_unwind(Box::new("bad arguments")) };
                runtime.spawn(body).pid()
            });
            let register = Some(caller.name.clone());
            let options = SpawnRemote { link: true, monitor: true, register, ..SpawnRemote::default() };
            let child = caller.a.spawn_remote_with(node.name(), &caller.name, Vec::new(), options).await;
            let child = child.expect("it is spawned");

            // The later monitor shows that nothing else comes.
            let later = caller.ctx.monitor(child.pid);
            let reason = ExitReason::Panic("bad arguments".into());
            assert_eq!(caller.ctx.recv().await.exit(), Some((child.pid, reason.clone())));
            assert_eq!(
                caller.ctx.recv().await.down(),
                Some((child.monitor.expect("as asked"), child.pid, reason))
            );
            assert_eq!(caller.ctx.recv().await.down(), Some((later, child.pid, ExitReason::NoProc)));
        }
    });
}

#[test]
fn the_name_of_a_spawn_resolves_at_once_and_is_free_on_any_node_after_the_down() {
    each_setting(|mut caller| async move {
        for node in [&caller.a, &caller.b, &caller.c] {
            caller.worker(node, Naming::Local).offer();
        }
        // Each pair has a different name, which both nodes know before its first holder ends.
        for (from, to) in [("a", "b"), ("b", "c"), ("c", "a"), ("b", "b"), ("a", "a")] {
            let name = format!("{}/{from}{to}", caller.name);
            for place in [from, to] {
                let options = SpawnRemote { register: Some(name.clone()), ..SpawnRemote::default() };
                let child = caller.a.spawn_remote_with(place, &caller.name, Vec::new(), options).await;
                let child = child.expect("the name is free").pid;
                assert_eq!(caller.a.whereis_global_pid(&name), Some(child));

                let by_local_name = ServerRef::<Worker>::on(place, &caller.name).expect("names");
                assert_eq!(caller.ctx.call(&by_local_name, ()).await, Ok(()));
                for node in [&caller.b, &caller.c] {
                    node.settled(|node| node.whereis_global_pid(&name) == Some(child)).await;
                }
                caller.kill(child).await;
            }
        }
    });
}

#[test]
fn on_the_own_node_only_a_supervisor_becomes_the_parent() {
    each_setting(|mut caller| async move {
        caller.worker(&caller.a, Naming::Registered).offer();
        let runtime = caller.a.runtime().clone();
        let parent = |pid| runtime.process_info(pid).expect("it runs").parent;

        let spawned = caller.a.spawn_remote("a", &caller.name, Vec::new()).await.expect("it is spawned");
        assert_eq!(parent(spawned), None);
        caller.kill(spawned).await;

        let supervisor = caller.supervise(0, caller.remote_child(&["a"], Naming::Registered)).await;
        assert_eq!(parent(caller.child(&supervisor).await.expect("it runs")), supervisor.pid());
    });
}

#[test]
fn of_three_starts_on_different_nodes_one_runs_and_the_others_name_it() {
    each_setting(|caller| async move {
        let counts =
            [&caller.a, &caller.b, &caller.c].map(|node| caller.worker(node, Naming::Started).offer());
        let start = async |place| {
            let holder = match caller.a.start_on(place, factory(&caller.name), Some(&caller.name), &()).await
            {
                Err(SpawnError::Taken { by }) => Some(by),
                started => started.expect("it starts").pid(),
            };
            let by_name = ServerRef::<Worker>::global(&caller.name).expect("a name");
            assert_eq!(caller.a.runtime().call(&by_name, ()).await, Ok(()));
            holder
        };

        let holders: [_; 3] = tokio::join!(start("c"), start("b"), start("a")).into();
        assert_eq!(
            holders,
            [&caller.a, &caller.b, &caller.c].map(|node| node.whereis_global_pid(&caller.name))
        );
        assert_eq!(counts.iter().map(|it| it.started.load(SeqCst)).sum::<usize>(), 1);
    });
}

#[test]
fn of_three_spawns_under_one_name_one_runs() {
    each_setting(|caller| async move {
        let counts =
            [&caller.a, &caller.b, &caller.c].map(|node| caller.worker(node, Naming::Started).offer());
        let spawn = async |place| {
            let options = SpawnRemote { register: Some(caller.name.clone()), ..SpawnRemote::default() };
            match caller.a.spawn_remote_with(place, &caller.name, Vec::new(), options).await {
                Err(SpawnError::Refused(SpawnRefusal::NameTaken)) => None,
                spawned => Some(spawned.expect("it is spawned").pid),
            }
        };

        let children: [_; 3] = tokio::join!(spawn("c"), spawn("b"), spawn("a")).into();
        let children = Vec::from_iter(children.into_iter().flatten());
        assert_eq!(children, Vec::from_iter(caller.a.whereis_global_pid(&caller.name)));
        assert_eq!(caller.a.runtime().call(&ServerRef::<Worker>::from_pid(children[0]), ()).await, Ok(()));
        assert_eq!(counts.iter().map(|it| it.started.load(SeqCst)).sum::<usize>(), 1);
    });
}

#[test]
fn a_client_starts_a_server_and_calls_it_by_its_name_at_once() {
    each_setting(|caller| async move {
        // Each client has a runtime and a socket of its own.
        if !caller.meet().await {
            return;
        }
        caller.worker(&caller.b, Naming::Started).offer();
        let seed = caller.b.local_addr().expect("it runs");
        let client = ClusterClient::connect([seed], &caller.identity).await.expect("it connects");

        client.start_on("b", factory(&caller.name), Some(&caller.name), &()).await.expect("it starts");
        let by_name = ServerRef::<Worker>::global(&caller.name).expect("a name");
        assert_eq!(client.runtime().call(&by_name, ()).await, Ok(()));
    });
}
