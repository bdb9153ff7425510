//! A supervisor whose child runs on another node.

use std::time::Duration;

use regatta::supervisor::{Strategy, Supervisor, SupervisorSpec};
use serde_json::Value;

use super::inbox::Inbox;
use super::setup::{Setup, SpawnArgs};

/// The restart intensity: more than any scenario needs that tests the restarts themselves.
const RESTARTS: u32 = 10;
const WITHIN: Duration = Duration::from_secs(60);

/// Supervises one child on the first other node of `args.on` that starts it. The child has the behaviour
/// `args.factory` (`sink`) and the label of this process with `/child` appended.
pub(super) async fn supervisor(mut inbox: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else { return };
    let places = setup.args.get("on").and_then(Value::as_array).into_iter().flatten();
    let places = places.filter_map(Value::as_str).filter(|place| *place != node.name());
    let args = SpawnArgs { label: format!("{}/child", setup.label), args: Value::Null };
    let args = serde_json::to_vec(&args).expect("a label is JSON");
    let child = node.remote_child("child", places, setup.text("factory").unwrap_or("sink"), args);
    drop(node);
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(RESTARTS, WITHIN).child(child);
    match inbox.context.start_link::<Supervisor>(spec).await {
        Ok(_) => while inbox.next().await.is_some() {},
        Err(error) => tracing::error!(%error, "the supervisor does not start"),
    }
}
