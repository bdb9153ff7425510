//! Each operation of an operator, as a dry run and for real.

use std::sync::Arc;

use regatta::attach::{
    Action, Attach, AttachError, DeskAnswer, EntityAction, EntityDesk, EntityReport, EntityView, GetStatus,
    InspectEntities, JsonCall, KeyUsage, Operate, OperateEntity, Operated,
};
use regatta::cluster::SpawnRefusal;
use regatta::server::{Codec, ServerOptions};
use regatta::{ClusterNode, ExitReason, Runtime};
use serde_json::json;
use tokio::time::Instant;

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Lab, Log, Recorder, idle, query};
use crate::drills::support::{Checked, expect, expect_error, expect_like, expect_some, expect_within, ms};

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let attach = lab.operator(&there).await?;
    expect(
        "an operation by a member",
        operate(&here.attach(), Action::Drain, "", "").await,
        Err(AttachError::Denied),
    )?;
    expect_error("an unknown action", operate(&attach, Action::Unknown, "", "").await, "does not know")?;
    expect_error("an unknown process", operate(&attach, Action::Kill, "free", "").await, "no such process")?;
    expect_like!(
        "a large request",
        operate(&attach, Action::Send, "", &"a".repeat(70_000)).await,
        Err(AttachError::TooLarge { .. })
    )?;

    signals(&mut dice, &attach, there.runtime()).await?;
    calls(&mut dice, &attach, there.runtime()).await?;
    spawns(&attach, &there).await?;
    entities(&mut dice, &attach, &there).await?;

    expect_error(
        "a log level without a hook",
        operate(&attach, Action::Log, "", "info").await,
        "on_log_level",
    )?;
    let levels = Log::default();
    let log = levels.clone();
    there.on_log_level(move |level| log.push(level.to_string()));
    operate(&attach, Action::Log, "", "info").await?;
    expect("the log levels", levels.take(), vec!["info".to_owned()])?;

    let is_busy = dice.happens(0.5);
    if is_busy {
        there.runtime().try_send(idle(there.runtime()), vec![])?;
    }
    let began = Instant::now();
    operate(&attach, Action::Drain, "", "").await?;
    expect("it is draining", query(&attach, GetStatus {}).await?.draining, true)?;
    expect_error("a second drain", operate(&attach, Action::Drain, "", "").await, "already")?;
    expect("a spawn", here.spawn_remote("there", "idle", vec![]).await, Err(SpawnRefusal::Limited.into()))?;
    there.ended().await;
    let due = ms(if is_busy { TIMEOUT_MS } else { 500 });
    expect_within("the time of a drain", began.elapsed(), due..=due + ms(300))
}

const TIMEOUT_MS: u64 = 1_000;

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

async fn signals(dice: &mut Dice, attach: &Attach, runtime: &Runtime) -> Checked {
    let target = Recorder::start(runtime);
    runtime.register("target", target.pid)?;

    operate(attach, Action::Suspend, "target", "").await?;
    operate(attach, Action::Send, "target", "hello").await?;
    let before = operate(attach, Action::Resume, "target", "").await?.process;
    expect("the suspended process", before.map(|it| (it.pid, it.mailbox)), Some((target.pid.into(), 1)))?;
    expect("its messages", target.take_bodies(), vec![b"hello".to_vec()])?;
    expect_error("a second resume", operate(attach, Action::Resume, "target", "").await, "not suspended")?;

    let (text, reason) = dice.pick(&[
        ("normal", ExitReason::Normal),
        ("shutdown", ExitReason::Shutdown),
        ("other", ExitReason::custom("other")),
    ]);
    expect(
        "a trapped exit",
        (operate(attach, Action::Exit, "target", text).await?.down, target.take_reasons()),
        (None, vec![reason]),
    )?;
    expect("a kill", operate(attach, Action::Kill, "target", text).await?.down.as_deref(), Some("killed"))
}

async fn calls(dice: &mut Dice, attach: &Attach, runtime: &Runtime) -> Checked {
    runtime.start_with::<Clerk>(ServerOptions::named("clerk"), Log::default()).await?;
    let call = |request: serde_json::Value| {
        let mut call = JsonCall::default();
        call.target = "clerk".into();
        call.timeout_ms = TIMEOUT_MS;
        call.cbor = Codec::Cbor.encode(&request).ok();
        query(attach, call)
    };

    // With its head, the longest reply has 32 KiB.
    let letters = dice.pick(&[1, 32_765]);
    let reply = call(json!({ "Letters": letters.to_string() })).await?.reply;
    expect("the reply to JSON", Codec::Cbor.decode::<String>(&reply)?.len(), letters)?;
    expect_error("a large reply", call(json!({ "Letters": 32_766 })).await, "at most")?;
    expect_error("an unknown request", call(json!("Dance")).await, "Dance")?;
    expect_error("a slow server", call(json!({ "Sleep": TIMEOUT_MS + 10 })).await, "in time")?;
    expect(
        "the reply to postcard",
        operate(attach, Action::Call, "clerk", "\0\x02").await?.reply,
        b"\x02xx".to_vec(),
    )?;
    expect("the fallbacks", runtime.stats().postcard_fallbacks, 0)?;

    // No answer stays among the 64 that may be pending.
    for _ in 0..dice.pick(&[0, 0, 33]) {
        operate(attach, Action::Send, "clerk", "").await?;
    }
    Ok(())
}

async fn spawns(attach: &Attach, node: &ClusterNode) -> Checked {
    node.register_spawnable("idle", |runtime, _| idle(runtime));
    node.register_spawnable("fails", |runtime, args| {
        runtime.spawn(|_| async { ExitReason::custom(args) }).pid()
    });
    let before = node.runtime().process_count();

    let child = expect_some("a child", operate(attach, Action::Spawn, "child", "idle").await?.process)?;
    expect("the owner of its name", node.whereis_global_pid("child"), Some(child.pid.into()))?;
    for name in ["child", "clerk"] {
        expect_error("a name in use", operate(attach, Action::Spawn, name, "idle").await, "taken")?;
    }
    expect_error("an unknown factory", operate(attach, Action::Spawn, "", "other").await, "[fails, idle]")?;
    expect_error("a child that fails", operate(attach, Action::Spawn, "", "fails").await, "custom: fails")?;
    expect("the processes", node.runtime().process_count(), before + 1)
}

async fn entities(dice: &mut Dice, attach: &Attach, node: &ClusterNode) -> Checked {
    let desks = [
        Desk { kind: "hot", calls: dice.pick(&[5, 50]), longest_ms: 0 },
        Desk { kind: "slow", calls: 1, longest_ms: 20 },
    ]
    .map(Arc::new);
    desks.iter().for_each(|desk| node.add_entity_desk(desk));
    let inspect = |view, kind: &str, offset| {
        let mut request = InspectEntities::default();
        request.set_view(view);
        request.kind = kind.to_owned();
        request.offset = offset;
        query(attach, request)
    };

    let busiest = inspect(EntityView::Busiest, "", 0).await?.busiest;
    expect(
        "the calls of the busiest keys",
        busiest.iter().map(|it| it.calls).collect(),
        if desks[0].calls > 20 { vec![50, 1] } else { vec![1, 5] },
    )?;
    expect(
        "the desk that answers",
        inspect(EntityView::Entity, "slow", 2_000).await?.shard.as_str(),
        "slow",
    )?;
    expect_error("a large answer", inspect(EntityView::Keys, "hot", 50_000).await, "at most")?;
    expect_error("an unknown kind", inspect(EntityView::Keys, "cold", 0).await, "`cold`")?;

    let mut request = OperateEntity::default();
    request.set_action(EntityAction::Stop);
    request.kind = "hot".to_owned();
    expect_error("a desk that does not answer", query(attach, request).await, "may still happen")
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
