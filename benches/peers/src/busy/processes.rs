//! The trial on a system with processes. One floods, one sends the small requests, and a third takes their replies, so that
//! a send that waits delays no reply.

use std::sync::Arc;

use tokio::sync::mpsc::{self, UnboundedReceiver};

use super::{Batches, Body, Requests};
use crate::far_process::Request;
use crate::layout::Nodes;
use crate::trial::{Outcome, Trial};
use crate::workload::{self, Control, Failure, Mailbox, System};

/// Runs the trial beside a flood of `body`.
pub(crate) fn run<S: System>(mut nodes: Nodes<S>, trial: &Trial, body: Body) -> Result<Outcome, Failure> {
    nodes.request(Request::Echo(1))?;
    nodes.request(Request::Sink(1))?;

    let control = Arc::<Control>::default();
    let requests = Arc::new(Requests::new(trial.warm_up + trial.window));
    // A thread keeps the schedule, because tokio's timers are up to a millisecond late.
    let (pacer, due) = mpsc::unbounded_channel();
    let (batches, released) = Batches::of(body);
    nodes.on_near({
        let control = control.clone();
        let requests = requests.clone();
        move |near| {
            receiver(&near, requests.clone())?;
            requester(&near, requests, due, control.clone())?;
            workload::flood_sender(&near, 0, 1, body.bytes(), released, control, Arc::default())
        }
    })?;

    // If the requester has ended, `control` has the reason.
    let send = move |number| _ = pacer.send(number);
    let outcome = super::measure(trial, body, &requests, batches, send, || nodes.counts());
    control.check()?;
    control.stop();
    outcome
}

fn requester<S: System>(
    node: &S,
    requests: Arc<Requests>,
    mut due: UnboundedReceiver<usize>,
    control: Arc<Control>,
) -> Result<(), Failure> {
    let sender = node.clone();
    let far = workload::far(0);
    let echo = workload::echo_name(0);
    node.process("requester", move |_mailbox| async move {
        while let Some(number) = due.recv().await {
            if let Err(failure) = sender.send(&far, &echo, &requests.sending(number)).await {
                return control.fail(failure);
            }
        }
    })
}

fn receiver<S: System>(node: &S, requests: Arc<Requests>) -> Result<(), Failure> {
    node.process(&workload::client_name(0), move |mut mailbox| async move {
        while let Some(reply) = mailbox.recv().await {
            requests.answered(reply.as_ref());
        }
    })
}
