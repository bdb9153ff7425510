//! Waits for the disk write that a fault is aimed at.

use std::time::Duration;

use regatta_scenario::model::{Fault, FaultKind, Target};
use regatta_text::name_text;
use tokio::time::timeout;

use crate::run::session::{Session, StepError};

/// How long a fault waits for its write. The later strikes of a nemesis wait meanwhile.
const WRITE_WITHIN: Duration = Duration::from_secs(5);

/// Returns the fault when it is due. If it is for one node that the seed would choose, it now names the node that writes.
///
/// # Errors
/// None of its nodes makes such a write in time.
pub(crate) async fn when_due(session: &Session, fault: &Fault) -> Result<Fault, StepError> {
    let mut fault = fault.clone();
    let Some(aim) = fault.aim.clone() else { return Ok(fault) };
    let target = match &mut fault.kind {
        FaultKind::Nodes(_, target) | FaultKind::Isolate(target) => Some(target),
        FaultKind::Partition { .. } | FaultKind::Packets(..) => None,
    };

    let nodes = target.as_deref().map_or_else(|| session.running(), |target| session.candidates(target));
    let file = aim.file.as_ref().map_or_else(|| "a file".to_owned(), |file| format!("`{}`", name_text(file)));
    let Ok(Ok(writer)) = timeout(WRITE_WITHIN, session.shared.folders.writes.next(aim, nodes)).await else {
        let seconds = WRITE_WITHIN.as_secs();
        return Err(format!(
            "none of the fault's nodes has written {file} of its data folder within {seconds} s"
        )
        .into());
    };

    if let Some(target @ (Target::One | Target::OneOf(_) | Target::InState(_))) = target {
        *target = Target::Nodes(vec![writer]);
    }
    Ok(fault)
}
