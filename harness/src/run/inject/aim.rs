//! Waits for the disk write that a fault is aimed at.

use std::time::Duration;

use regatta_scenario::model::{Fault, FaultKind, Sides, Target};
use regatta_text::name_text;
use tokio::time::timeout;

use crate::run::session::{Session, StepError};

/// How long a fault waits for its write at most.
pub(crate) const WRITE_WITHIN: Duration = Duration::from_secs(5);

/// Returns the fault when it is due. If the seed chooses its nodes, the node that writes is now among them.
///
/// # Errors
/// None of its nodes makes such a write in time.
pub(crate) async fn when_due(session: &Session, fault: &Fault, within: Duration) -> Result<Fault, StepError> {
    let mut fault = fault.clone();
    let Some(aim) = fault.aim.clone() else { return Ok(fault) };
    let target = match &mut fault.kind {
        FaultKind::Nodes(_, target)
        | FaultKind::Isolate(target)
        | FaultKind::Partition { sides: Sides::Against(target), .. } => Some(target),
        FaultKind::Partition { .. } | FaultKind::Packets(..) => None,
    };

    // Which nodes run, and in which state, may change during the wait.
    let is_meant =
        |node: &String| target.as_deref().is_none_or(|target| session.candidates(target).contains(node));
    let write = async {
        loop {
            if let Some(writer) =
                session.shared.folders.writes.next(aim.clone()).await.into_iter().find(is_meant)
            {
                return writer;
            }
        }
    };
    let Ok(writer) = timeout(within, write).await else {
        let file =
            aim.file.as_ref().map_or_else(|| "a file".to_owned(), |file| format!("`{}`", name_text(file)));
        let seconds = within.as_secs_f64();
        return Err(format!(
            "none of the fault's nodes has written {file} of its data folder within {seconds} s"
        )
        .into());
    };

    if let Some(target) = target {
        let mut nodes = session.targets(target)?;
        if !nodes.contains(&writer) {
            nodes[0] = writer;
        }
        *target = Target::Nodes(nodes);
    }
    Ok(fault)
}
