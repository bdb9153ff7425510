//! Supervisors with children on other nodes.

use std::time::Duration;

use regatta::server::ServerOptions;
use regatta::supervisor::{
    ChildSpec, ChildState, Restart, Strategy, Supervisor, SupervisorError, SupervisorSpec,
};
use regatta::{
    CallError, ClusterNode, Context, ExitReason, Next, Pid, ReplyTo, Runtime, Server, ServerRef, SpawnRemote,
};
use tokio::sync::{mpsc, oneshot};

use super::log::logged;
use super::world::{Apart, bind, connect, pair, park, run, shared};

/// A child whose factory is registered on other nodes.
fn remote(node: &ClusterNode, places: &[&str]) -> ChildSpec {
    node.remote_child("remote", places.iter().copied(), "worker", Vec::new())
}

/// Waits until the supervisor has another child than `before`.
async fn child(supervisor: &ServerRef<Supervisor>, rt: &Runtime, before: Option<Pid>) -> Pid {
    loop {
        // This is a call, so it returns after the supervisor has finished what it was doing.
        match supervisor.which_children(rt).await.expect("it lives")[0].pid() {
            Some(pid) if Some(pid) != before => return pid,
            _ => tokio::task::yield_now().await,
        }
    }
}

fn taught(node: &ClusterNode) {
    node.register_spawnable("worker", |rt: &Runtime, _| rt.spawn(|_| park()).pid());
}

/// A server that traps exits, and reports the reason that its `terminate` gets.
struct Trapping(mpsc::UnboundedSender<ExitReason>);

impl Server for Trapping {
    /// Without a sender, `init` fails.
    type Args = Option<mpsc::UnboundedSender<ExitReason>>;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(reasons: Self::Args, ctx: &mut Context) -> Result<Self, ExitReason> {
        ctx.trap_exit(true);
        reasons.map(Self).ok_or_else(|| ExitReason::custom("no sender"))
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, reason: &ExitReason, _: &mut Context) {
        self.0.send(reason.clone()).expect("the test listens");
    }
}

fn offer_trapping(node: &ClusterNode, reasons: Option<mpsc::UnboundedSender<ExitReason>>) {
    node.register_spawnable("worker", move |rt: &Runtime, _| {
        rt.spawn_server::<Trapping>(ServerOptions::default(), reasons.clone()).pid()
    });
}

#[test]
fn a_remote_server_that_traps_exits_terminates_with_its_supervisor() {
    run(async {
        let (a, b) = pair().await;
        let (sender, mut reasons) = mpsc::unbounded_channel();
        offer_trapping(&b, Some(sender));
        let rt = a.runtime();
        for (way, reason) in
            [("stop", ExitReason::Shutdown), ("kill", ExitReason::Killed), ("node", ExitReason::Shutdown)]
        {
            let spec = SupervisorSpec::new(Strategy::OneForOne).child(remote(&a, &["b"]));
            let supervisor = rt.start::<Supervisor>(spec).await.expect("the child starts on b");
            let pid = child(&supervisor, rt, None).await;
            let process = b.runtime().process(pid).expect("it lives on b");

            match way {
                "stop" => assert!(rt.stop(&supervisor, ExitReason::Shutdown).await.is_ok()),
                "kill" => assert!(rt.kill(supervisor.pid().expect("by pid"))),
                _ => a.shutdown(),
            }
            assert_eq!(process.join().await, reason);
            assert_eq!(reasons.try_recv(), Ok(reason), "what `terminate` got");
        }
    });
}

#[test]
fn a_supervisor_learns_that_the_init_of_a_remote_server_has_failed() {
    run(async {
        let (a, b) = pair().await;
        offer_trapping(&b, None);
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(remote(&a, &["b"]));
        let error = a.runtime().start::<Supervisor>(spec).await.expect_err("the first start fails");
        assert!(error.to_string().contains("no sender"), "{error}");
    });
}

#[test]
fn a_remote_server_that_traps_exits_outlives_a_caller_that_is_only_linked() {
    run(async {
        let (a, b) = pair().await;
        let (sender, _reasons) = mpsc::unbounded_channel();
        offer_trapping(&b, Some(sender));
        let (node, (started, start)) = (a.clone(), oneshot::channel());
        let caller = a.runtime().spawn(|_| async move {
            let options = SpawnRemote { link: true, ..SpawnRemote::default() };
            let child = node.spawn_remote_with("b", "worker", Vec::new(), options).await;
            started.send(child.expect("it starts on b").pid).expect("the test listens");
            park().await;
        });
        let pid = start.await.expect("the caller runs");
        let (rt, server) = (b.runtime(), ServerRef::<Trapping>::from_pid(pid));
        rt.call(&server, ()).await.expect("`init` has run");

        caller.kill();
        while !rt.process_info(pid).expect("it lives").links.is_empty() {
            tokio::task::yield_now().await;
        }
        rt.call(&server, ()).await.expect("it replies after it has handled the exit");
    });
}

#[test]
fn a_remote_child_is_restarted_and_stopped_with_its_supervisor() {
    run(async {
        let (a, b) = pair().await;
        taught(&b);
        let rt = a.runtime();
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(remote(&a, &["b"]));
        let supervisor = rt.start::<Supervisor>(spec).await.expect("the child starts on b");
        let first = child(&supervisor, rt, None).await;
        assert!(b.runtime().is_alive(first));
        b.runtime().kill(first);
        let second = child(&supervisor, rt, Some(first)).await;
        let process = b.runtime().process(second).expect("it lives on b");
        assert_eq!(rt.stop(&supervisor, ExitReason::Shutdown).await, Ok(ExitReason::Shutdown));
        assert_eq!(process.join().await, ExitReason::Shutdown);
    });
}

#[test]
fn a_child_whose_node_is_lost_moves_to_the_next_node() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let (b, c) = (Apart::bind("b", &identity), bind("c", &identity));
        for other in [&b.node, &c] {
            taught(other);
            connect(&a, other).await;
        }
        let rt = a.runtime();
        // Neither a lost node nor the wait below counts as a restart.
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(0, Duration::from_secs(600));
        let spec = spec.child(remote(&a, &["b", "c"]));
        let supervisor = rt.start::<Supervisor>(spec).await.expect("the child starts on b");
        let first = child(&supervisor, rt, None).await;
        assert!(b.node.runtime().is_alive(first));
        let _dead = b.kill().await;
        a.settled(|a| a.peers() == ["c"]).await;
        let second = child(&supervisor, rt, Some(first)).await;
        assert!(c.runtime().is_alive(second));
        // No node can run the child, so its start waits for one. That uses up no restart.
        c.shutdown();
        c.ended().await;
        let again = bind("b", &identity);
        taught(&again);
        connect(&again, &a).await;
        let third = child(&supervisor, rt, Some(second)).await;
        assert!(again.runtime().is_alive(third));
    });
}

#[test]
fn a_child_returns_with_its_only_node_however_often_its_start_has_failed() {
    run(async {
        let identity = shared();
        let (a, b) = (bind("a", &identity), Apart::bind("b", &identity));
        taught(&b.node);
        connect(&a, &b.node).await;
        let rt = a.runtime();
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(0, Duration::from_secs(600));
        let supervisor =
            rt.start::<Supervisor>(spec.child(remote(&a, &["b"]))).await.expect("it starts on b");
        let first = child(&supervisor, rt, None).await;
        let _dead = b.kill().await;
        while supervisor.which_children(rt).await.expect("it lives")[0].state != ChildState::Restarting {
            tokio::task::yield_now().await;
        }
        let again = bind("b", &identity);
        taught(&again);
        connect(&again, &a).await;
        let second = child(&supervisor, rt, Some(first)).await;
        assert!(again.runtime().is_alive(second));
    });
}

#[test]
fn if_no_node_starts_a_child_the_error_names_each_nodes_reason() {
    run(async {
        let (a, _b) = pair().await;
        let supervisor = a.runtime().start::<Supervisor>(SupervisorSpec::default()).await.expect("it starts");
        let error =
            supervisor.start_child(a.runtime(), remote(&a, &["b"])).await.expect_err("b was not taught it");
        assert!(!error.may_have_happened());
        assert!(error.to_string().contains("b: the node refused: no such factory"), "{error}");
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(remote(&a, &[]));
        let error = a.runtime().start::<Supervisor>(spec).await.expect_err("there is nobody to ask");
        assert!(error.to_string().contains("no node is named"), "{error}");
    });
}

#[test]
fn a_supervisor_can_be_controlled_from_another_node_except_for_adding_children() {
    run(async {
        let (a, b) = pair().await;
        let child = ChildSpec::process("worker", |_| park());
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(child.clone());
        let supervisor = b.runtime().start::<Supervisor>(spec).await.expect("it starts");
        let pid = supervisor.pid().expect("by pid");
        b.register_global("svc/supervisor", pid);
        a.settled(|a| a.whereis_global("svc/supervisor").is_some()).await;
        let far = ServerRef::<Supervisor>::global("svc/supervisor").expect("a name");
        let rt = a.runtime();
        let seen = far.which_children(rt).await;
        assert_eq!(seen, supervisor.which_children(b.runtime()).await);
        assert_eq!(far.terminate_child(rt, "worker").await, Ok(()));
        let again = far.restart_child(rt, "worker").await.expect("it starts again");
        assert!(b.runtime().is_alive(again));
        assert_eq!(far.count_children(rt).await.expect("it lives").active, 1);
        let code = far.start_child(rt, child.restart(Restart::Temporary)).await;
        assert!(matches!(code, Err(SupervisorError::Call(CallError::Encode(_)))), "{code:?}");
    });
}

#[test]
fn a_supervisor_logs_what_its_child_waits_for() {
    logged(async |log| {
        let (a, _b) = pair().await;
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(remote(&a, &["b"]));
        a.runtime().start::<Supervisor>(spec).await.expect("it goes on without the child");
        log.has(&[
            "the child waits to start",
            "child=remote",
            "b: the node refused: no such factory",
            "limit_s=30",
        ])
        .await;
    });
}

#[test]
fn a_server_that_drops_a_message_is_logged() {
    logged(async |log| {
        let runtime = Runtime::new();
        let (sender, _reasons) = mpsc::unbounded_channel();
        let server = runtime.spawn_server::<Trapping>(ServerOptions::default(), Some(sender));
        runtime.send(server.pid(), "bytes").await.expect("it runs");
        log.has(&["a server drops messages of bytes", &server.pid().to_string()]).await;
    });
}
