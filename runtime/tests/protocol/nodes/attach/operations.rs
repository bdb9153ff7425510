//! Each operation of an operator, as a dry run and for real.

use std::sync::Arc;

use regatta::ExitReason;
use regatta::attach::{
    Action, Attach, AttachError, DeskAnswer, EntityAction, EntityDesk, EntityReport, EntityView, GetStatus,
    InspectEntities, JsonCall, KeyUsage, Operate, OperateEntity, Operated,
};
use regatta::cluster::SpawnRefusal;
use regatta::server::{Codec, ServerOptions};
use serde_json::json;
use tokio::time::Instant;

use super::query;
use crate::protocol::nodes::processes::{Clerk, Log, Recorder, idle};
use crate::protocol::nodes::world::{assert_fails, assert_within, ms, pick, seeded};

const TIMEOUT_MS: u64 = 1_000;

#[test]
fn an_operation_that_cannot_be_done_fails_with_its_cause() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let attach = world.operator(&there).await;
        assert_eq!(
            operate(&here.attach(), Action::Drain, "", "").await,
            Err(AttachError::Denied),
            "an operation by a member"
        );
        assert_fails(operate(&attach, Action::Unknown, "", "").await, "does not know");
        assert_fails(operate(&attach, Action::Kill, "free", "").await, "no such process");
        let found = operate(&attach, Action::Send, "", &"a".repeat(70_000)).await;
        assert!(matches!(found, Err(AttachError::TooLarge { .. })), "a large request: {found:?}");
    });
}

#[test]
fn an_operator_suspends_resumes_and_ends_a_process() {
    seeded(async |rng, world| {
        let there = world.node("there");
        let attach = world.operator(&there).await;
        let runtime = there.runtime();
        let target = Recorder::start(runtime);
        runtime.register("target", target.pid).expect("the name is free");

        operate(&attach, Action::Suspend, "target", "").await.expect("it is done");
        operate(&attach, Action::Send, "target", "hello").await.expect("it is done");
        let before = operate(&attach, Action::Resume, "target", "").await.expect("it is done").process;
        assert_eq!(before.map(|it| (it.pid, it.mailbox)), Some((target.pid.into(), 1)));
        assert_eq!(target.take_bodies(), [b"hello".to_vec()]);
        assert_fails(operate(&attach, Action::Resume, "target", "").await, "not suspended");

        let (text, reason) = pick(
            rng,
            &[
                ("normal", ExitReason::Normal),
                ("shutdown", ExitReason::Shutdown),
                ("other", ExitReason::custom("other")),
            ],
        );
        assert_eq!(
            (
                operate(&attach, Action::Exit, "target", text).await.expect("it is done").down,
                target.take_reasons()
            ),
            (None, vec![reason]),
            "a trapped exit"
        );
        assert_eq!(
            operate(&attach, Action::Kill, "target", text).await.expect("it is done").down.as_deref(),
            Some("killed"),
            "a kill"
        );
    });
}

#[test]
fn an_operator_calls_a_server_with_json_or_postcard() {
    seeded(async |_, world| {
        let there = world.node("there");
        let attach = world.operator(&there).await;
        let runtime = there.runtime();
        runtime.start_with::<Clerk>(ServerOptions::named("clerk"), Log::default()).await.expect("it starts");
        let call = |request: serde_json::Value| {
            let mut call = JsonCall::default();
            call.target = "clerk".into();
            call.timeout_ms = TIMEOUT_MS;
            call.cbor = Codec::Cbor.encode(&request).ok();
            query(&attach, call)
        };

        // With its head, the longest reply has 32 KiB.
        for letters in [1, 32_765] {
            let reply = call(json!({ "Letters": letters.to_string() })).await.expect("it replies").reply;
            assert_eq!(
                Codec::Cbor.decode::<String>(&reply).expect("it can be decoded").len(),
                letters,
                "the reply to JSON"
            );
        }
        assert_fails(call(json!({ "Letters": 32_766 })).await, "at most");
        assert_fails(call(json!("Dance")).await, "Dance");
        assert_fails(call(json!({ "Sleep": TIMEOUT_MS + 10 })).await, "in time");
        assert_eq!(
            operate(&attach, Action::Call, "clerk", "\0\x02").await.expect("it is done").reply,
            b"\x02xx".to_vec(),
            "the reply to postcard"
        );
        assert_eq!(runtime.stats().postcard_fallbacks, 0);

        // No answer stays among the 64 that may be pending.
        for _ in 0..33 {
            operate(&attach, Action::Send, "clerk", "").await.expect("it is done");
        }
    });
}

#[test]
fn an_operator_spawns_a_named_child_or_learns_why_not() {
    seeded(async |_, world| {
        let node = world.node("there");
        let attach = world.operator(&node).await;
        node.runtime()
            .start_with::<Clerk>(ServerOptions::named("clerk"), Log::default())
            .await
            .expect("it starts");
        node.register_spawnable("idle", |runtime, _| idle(runtime));
        node.register_spawnable("fails", |runtime, args| {
            runtime.spawn(|_| async { ExitReason::custom(args) }).pid()
        });
        let before = node.runtime().process_count();

        let child = operate(&attach, Action::Spawn, "child", "idle")
            .await
            .expect("it is done")
            .process
            .expect("a child");
        assert_eq!(node.whereis_global_pid("child"), Some(child.pid.into()), "the owner of its name");
        for name in ["child", "clerk"] {
            assert_fails(operate(&attach, Action::Spawn, name, "idle").await, "taken");
        }
        assert_fails(operate(&attach, Action::Spawn, "", "other").await, "[fails, idle]");
        assert_fails(operate(&attach, Action::Spawn, "", "fails").await, "custom: fails");
        assert_eq!(node.runtime().process_count(), before + 1);
    });
}

#[test]
fn a_request_about_entities_reaches_the_desk_of_their_kind() {
    for calls in [5, 50] {
        seeded(async |_, world| {
            let node = world.node("there");
            let attach = world.operator(&node).await;
            let desks =
                [Desk { kind: "hot", calls, longest_ms: 0 }, Desk { kind: "slow", calls: 1, longest_ms: 20 }]
                    .map(Arc::new);
            desks.iter().for_each(|desk| node.add_entity_desk(desk));
            let inspect = |view, kind: &str, offset| {
                let mut request = InspectEntities::default();
                request.set_view(view);
                request.kind = kind.to_owned();
                request.offset = offset;
                query(&attach, request)
            };

            let busiest = inspect(EntityView::Busiest, "", 0).await.expect("it answers").busiest;
            assert_eq!(
                busiest.iter().map(|it| it.calls).collect::<Vec<_>>(),
                if calls > 20 { vec![50, 1] } else { vec![1, 5] },
                "the calls of the busiest keys"
            );
            assert_eq!(
                inspect(EntityView::Entity, "slow", 2_000).await.expect("it answers").shard.as_str(),
                "slow",
                "the desk that answers"
            );
            assert_fails(inspect(EntityView::Keys, "hot", 50_000).await, "at most");
            assert_fails(inspect(EntityView::Keys, "cold", 0).await, "`cold`");

            let mut request = OperateEntity::default();
            request.set_action(EntityAction::Stop);
            request.kind = "hot".to_owned();
            assert_fails(query(&attach, request).await, "may still happen");
        });
    }
}

#[test]
fn an_operator_sets_the_log_level_if_the_node_has_a_hook() {
    seeded(async |_, world| {
        let there = world.node("there");
        let attach = world.operator(&there).await;
        assert_fails(operate(&attach, Action::Log, "", "info").await, "on_log_level");
        let levels = Log::default();
        let log = levels.clone();
        there.on_log_level(move |level| log.push(level.to_string()));
        operate(&attach, Action::Log, "", "info").await.expect("it is done");
        assert_eq!(levels.take(), ["info".to_owned()]);
    });
}

#[test]
fn a_drained_node_refuses_spawns_and_ends_when_it_is_idle_or_at_the_timeout() {
    for is_busy in [false, true] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            let attach = world.operator(&there).await;
            there.register_spawnable("idle", |runtime, _| idle(runtime));
            if is_busy {
                there.runtime().try_send(idle(there.runtime()), vec![]).expect("it is sent");
            }
            let began = Instant::now();
            operate(&attach, Action::Drain, "", "").await.expect("it is done");
            assert!(query(&attach, GetStatus {}).await.expect("it answers").draining, "it is draining");
            assert_fails(operate(&attach, Action::Drain, "", "").await, "already");
            assert_eq!(
                here.spawn_remote("there", "idle", vec![]).await,
                Err(SpawnRefusal::Limited.into()),
                "a spawn"
            );
            there.ended().await;
            let due = ms(if is_busy { TIMEOUT_MS } else { 500 });
            assert_within(began.elapsed(), due..=due + ms(300), "the time of a drain");
        });
    }
}

/// A dry run comes first: with an effect, it would spoil the real one. The text is also the payload.
async fn operate(attach: &Attach, action: Action, target: &str, text: &str) -> Result<Operated, AttachError> {
    let request = Operate {
        action: action.into(),
        target: target.into(),
        text: text.into(),
        payload: text.into(),
        timeout_ms: TIMEOUT_MS,
        dry_run: false,
    };
    query(attach, Operate { dry_run: true, ..request.clone() }).await?;
    query(attach, request).await
}

struct Desk {
    kind: &'static str,
    calls: u64,
    longest_ms: u64,
}

impl EntityDesk for Desk {
    fn kind(&self) -> &str {
        self.kind
    }

    fn busiest(&self) -> Vec<KeyUsage> {
        let mut usage = KeyUsage::default();
        usage.calls = self.calls;
        usage.longest_ns = self.longest_ms * 1_000_000;
        vec![usage]
    }

    /// The offset says how large the answer is.
    fn inspect(self: Arc<Self>, request: InspectEntities, _: bool) -> DeskAnswer {
        let mut report = EntityReport::default();
        report.shard = self.kind.to_owned();
        report.reply = vec![0; request.offset as usize];
        Box::pin(async { Ok(report) })
    }

    fn operate(self: Arc<Self>, _: OperateEntity) -> DeskAnswer {
        Box::pin(std::future::pending())
    }
}
