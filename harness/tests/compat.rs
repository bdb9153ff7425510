//! A suite that is written with the names of release d55e2d3 compiles, and does what it did.

#![expect(deprecated, reason = "the earlier names are what is tested")]
#![expect(clippy::unwrap_used, reason = "all of this file is a test")]

use std::sync::Arc;
use std::time::Duration;

use regatta::{ClusterNode, Identity, Runtime};
use regatta_harness::behaviour::message::{self, Kind};
use regatta_harness::behaviour::{Behaviours, Inbox, Job, NothingCame, OWN_LABEL, Scene, Setup, Whom};
use regatta_harness::expect::history::{Checker, History};
use regatta_harness::record::{Ask, Event, Passage, What};
use regatta_harness::{behaviour, cli, exit, history, load};

/// The relay passes a request on to the echo, which answers the caller. A failed assertion of the relay ends
/// it, so that the call fails.
const SCENARIO: &str = r#"
about  = "A behaviour and a checker with the earlier names."
worlds = ["sim"]

[[node]]
name  = "n"
count = 2

[[process]]
on        = "n2"
behaviour = "echo"
name      = "inbox"
label     = "echo"

[[process]]
on        = "n1"
behaviour = "earlier-relay"
name      = "relay"
label     = "relay"

[[step]]
await = "nodes.all(n, n.members.size() == 2)"

[[step]]
id   = "ask"
call = { from = "n1", to = "relay@n1" }

[[expect]]
id      = "the-call-is-answered"
finally = "steps.ask.outcome == 'ok' && received.echo.messages == 1"

[[expect]]
id      = "by-the-echo"
history = "the-echo-replied"
"#;

async fn relay(mut inbox: Inbox, setup: Setup) {
    let request = inbox.next().await.unwrap();
    let silence: Result<_, NothingCame> = inbox.next_within(Duration::from_millis(1)).await;
    assert_eq!(silence.unwrap_err(), NothingCame);

    let echo = setup.resolve(&Whom::parse("inbox@n2")).unwrap();
    assert_eq!(setup.resolve(&Whom::Called("echo".to_owned())), Some(echo));
    assert_eq!(setup.resolve(&Whom::Local("inbox".to_owned(), "n2".to_owned())), Some(echo));

    let scene = setup.scene();
    assert_eq!(scene.pid("echo"), Some(echo));
    assert_eq!(scene.local("inbox", "n2"), Some(echo));
    assert_eq!(scene.label(echo), "echo");
    assert_eq!(scene.node(&setup.node).unwrap().name(), "n1");
    assert_eq!(scene.tally("relay").unwrap().messages(), 1);
    assert_eq!(scene.received()["relay"]["messages"], 1);
    assert_eq!(scene.downs(), serde_json::json!([]));

    inbox.send(echo, request.as_it_came()).await;
    while inbox.next().await.is_some() {}
}

fn the_echo_replied(history: &History) -> Result<(), String> {
    let is_reply = |passage: &Passage| passage.kind == "reply" && history.label(passage.from) == "echo";
    let replied = |event: &Event| matches!(&event.kind, What::Sent(passage) if is_reply(passage));
    history.events.iter().any(replied).then_some(()).ok_or_else(|| "the echo sent no reply".to_owned())
}

/// Runs the scenario with these behaviours, and returns the exit code.
fn run(behaviours: &Behaviours) -> u8 {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("earlier.toml");
    std::fs::write(&file, SCENARIO).unwrap();

    let arguments = ["regatta", "run", file.to_str().unwrap(), "--report", folder.path().to_str().unwrap()];
    cli::main_with(arguments, behaviours, "regatta")
}

#[test]
fn a_behaviour_and_a_checker_with_the_earlier_names_run() {
    let mut behaviours = Behaviours::default();
    assert_eq!(run(&behaviours), exit::BAD_SCENARIO);

    behaviours.add("earlier-relay", relay);
    behaviours.add_checker("the-echo-replied", the_echo_replied);
    assert_eq!(run(&behaviours), exit::PASS);

    let checker: &Checker = behaviours.checker("the-echo-replied").unwrap();
    assert!(checker(&History::default()).is_err());
    assert!(["earlier-relay", "echo"].iter().all(|name| behaviours.names().any(|known| known == *name)));
}

#[test]
fn a_behaviour_starts_another_and_uses_the_scene_as_the_harness_does() {
    async fn starter(inbox: Inbox, mut setup: Setup) {
        let runtime = inbox.context.runtime().clone();
        let scene = setup.scene();
        setup.label = "echo".to_owned();
        let sink = Behaviours::default().start("sink", &runtime, setup.clone()).unwrap();

        // The job runs after the messages that are in the mailbox.
        let twice = message::write(Kind::Data, inbox.context.pid(), 0, b"");
        let (done, is_done) = tokio::sync::oneshot::channel();
        let job: Job = Box::pin(async { done.send(()).unwrap() });
        runtime.try_send(sink, twice.clone()).unwrap();
        runtime.try_send(sink, twice).unwrap();
        assert!(scene.ask(&runtime, sink, job));
        is_done.await.unwrap();

        BROKEN.set(scene.broken()).unwrap();
    }
    static BROKEN: std::sync::OnceLock<Vec<(String, String)>> = std::sync::OnceLock::new();

    let mut behaviours = Behaviours::default();
    behaviours.add("earlier-relay", starter);
    behaviours.add_checker("the-echo-replied", the_echo_replied);

    assert_eq!(run(&behaviours), exit::EXPECTATION_FAILED);
    assert_eq!(BROKEN.get().unwrap()[..], [("echo".to_owned(), "1 messages twice".to_owned())]);
}

#[tokio::test]
async fn a_scene_keeps_nodes_and_labels() {
    let identity = Identity::generate().unwrap();
    let node = ClusterNode::bind("n1", Runtime::new(), "127.0.0.1:0".parse().unwrap(), &identity).unwrap();
    let pid = node.runtime().node_pid();
    let scene = Scene::default();
    let changes = scene.changes();

    let tally = scene.enter("control", pid);
    assert!(changes.has_changed().unwrap());
    assert!(Arc::ptr_eq(&tally, &scene.tally("control").unwrap()));
    assert_ne!(scene.number(), scene.number());

    scene.node_up("n1", node);
    assert_eq!(scene.node_gone("n1").unwrap().name(), "n1");
    assert!(scene.node("n1").is_none());
}

#[test]
fn the_other_earlier_names_are_their_successors() {
    assert_eq!(OWN_LABEL, behaviour::HARNESS_LABEL);
    assert_eq!(Ask::Write(1), history::RegisterOperation::Write(1));

    // These only use time and memory.
    load::work::allocate(1);
    load::work::burn(1);
    load::work::spin(Duration::ZERO);
}
