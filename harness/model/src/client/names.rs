//! The acts with names and groups. They work from outside of a process, so servers can do them too.

use std::time::Duration;

use regatta::actor::RegisterError;
use regatta::cluster::{ConfirmName, ConfirmNameError, Quorum, RegisterGlobalError};
use regatta::{ClusterNode, Pid};

use super::player::Player;
use super::stage::Stage;
use crate::trace::{Act, Answer, Failure, Kind};

/// Does an act for the process `me`, or skips it if it is not about names or groups.
pub(super) async fn perform(stage: &Stage, me: Pid, act: &Act) {
    let Some(node) = stage.node().filter(|_| !stage.is_leaving()) else { return };
    let runtime = node.runtime();
    let holds = |name: &str| node.whereis_global_pid(name) == Some(me);
    let at_once = |run: &dyn Fn() -> Answer| stage.at_once(me, act, None, |_| run());

    match act {
        Act::Register { name } if runtime.whereis(name) != Some(me) => {
            at_once(&|| match runtime.register(name, me) {
                Ok(()) => Answer::Done,
                Err(RegisterError::Taken { .. }) => Answer::refused(Failure::Taken),
                Err(_) => Answer::refused(Failure::NoProc),
            });
        }
        Act::Unregister { name } => at_once(&|| Answer::Flag(runtime.unregister(name, me))),
        Act::Claim { name } if !holds(name) => at_once(&|| claim(&node, me, name)),
        Act::Release { name } if holds(name) => at_once(&|| Answer::Flag(node.unregister_global(name))),
        Act::Join { group } => at_once(&|| Answer::Flag(runtime.join_group(group.name(), me).is_ok())),
        Act::Part { group } => at_once(&|| Answer::Flag(runtime.leave_group(group.name(), me))),
        Act::Stand { name } => at_once(&|| stand(stage, &node, name)),
        Act::Confirm { name, .. } if !holds(name) => {
            let deadline = act.timeout_ms().map(Duration::from_millis);
            let options = ConfirmName { quorum: Quorum::default(), deadline };

            let op = stage.begin(me, act, None);
            let answer = match node.register_global_confirmed(name, me, options).await {
                Ok(token) => Answer::Token(token.raw()),
                Err(ConfirmNameError::Taken { .. }) => Answer::refused(Failure::Taken),
                Err(ConfirmNameError::NoQuorum { .. }) => Answer::refused(Failure::NoQuorum),
                Err(ConfirmNameError::NoProc) => Answer::refused(Failure::NoProc),
                Err(error) => Answer::refused(Failure::Other(error.to_string())),
            };
            stage.finish(op, answer);
        }
        _ => {}
    }
}

fn claim(node: &ClusterNode, me: Pid, name: &str) -> Answer {
    match node.try_register_global(name, me) {
        Ok(()) => Answer::Done,
        Err(RegisterGlobalError::Taken { .. }) => Answer::refused(Failure::Taken),
        Err(RegisterGlobalError::NoProc) => Answer::refused(Failure::NoProc),
        Err(error) => Answer::refused(Failure::Other(error.to_string())),
    }
}

fn stand(stage: &Stage, node: &ClusterNode, name: &str) -> Answer {
    let stage = stage.clone();
    let role = name.to_owned();
    let candidate = node.run_unique(name, Quorum::default(), move |context, token| {
        if let Some(process) = context.runtime().process_handle(context.pid()) {
            stage.adopt(process, &role, Kind::Unique { name: role.clone(), token: token.raw() }, None);
        }
        Player::new(stage.clone(), context, &role).listen()
    });
    Answer::Flag(candidate.is_ok())
}
