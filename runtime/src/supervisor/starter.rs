//! The ways to start a child.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use regatta_proto::id::{Name, Pid};
use regatta_proto::reason::ExitReason;

use crate::actor::Context;
use crate::server::{StartError, StartFailure, StartingServer, Wait};

pub(crate) type Starting<'a, E> = Pin<Box<dyn Future<Output = Result<Pid, E>> + Send + 'a>>;

/// Starts the processes of one child, one after the other.
pub(crate) trait Starter: Send + Sync {
    /// Starts a process that is linked to `supervisor`.
    fn start<'a>(&'a mut self, supervisor: &'a Context) -> Starting<'a, StartFailure>;

    /// Whether a restart after this end of the latest process counts towards the supervisor's intensity.
    fn has_failed(&self, reason: &ExitReason, supervisor: &Context) -> bool;

    /// Begins the start of a child whose global name is free, and returns whether it has. [`start`](Self::start) must follow.
    fn launch_early(&mut self, supervisor: &Context) -> bool {
        let _ = supervisor;
        false
    }

    /// Whether the child starts only once its node has found its peers.
    fn needs_peers(&self) -> bool {
        false
    }

    fn boxed_clone(&self) -> Box<dyn Starter>;
}

impl Clone for Box<dyn Starter> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

/// A child that a function starts.
#[derive(Clone)]
pub(super) struct FnStarter(pub(super) Arc<StartFn>);

type StartFn = dyn Fn(&Context) -> Starting<'_, StartError> + Send + Sync;

impl Starter for FnStarter {
    fn start<'a>(&'a mut self, supervisor: &'a Context) -> Starting<'a, StartFailure> {
        Box::pin(async { Ok((self.0)(supervisor).await?) })
    }

    fn has_failed(&self, reason: &ExitReason, _: &Context) -> bool {
        !reason.is_name_lost()
    }

    fn boxed_clone(&self) -> Box<dyn Starter> {
        Box::new(self.clone())
    }
}

/// A server that runs while it has a global name, and otherwise waits for the name.
pub(super) struct GlobalStarter {
    pub(super) name: String,
    pub(super) launch: Arc<dyn Fn(&Context) -> StartingServer + Send + Sync>,
    /// The process that had the name at the last attempt.
    pub(super) holder: Option<Pid>,
    pub(super) launched: Option<StartingServer>,
}

impl GlobalStarter {
    /// Finds out without a process or a round trip that the child must go on waiting.
    fn check(&self, supervisor: &Context) -> Result<(), StartFailure> {
        let name = Name::new(&self.name).map_err(|_| StartError::BadName)?;
        // The supervisor must go on with its other children.
        if supervisor.runtime().remote().is_some_and(|node| node.joining().is_some()) {
            return Err(StartError::Unreachable("this node has not found its peers yet".to_owned()).into());
        }
        match supervisor.runtime().whereis_global(&name).filter(|by| Some(*by) == self.holder) {
            Some(by) => Err(StartFailure { error: StartError::Taken { by }, wait: Wait::Unbounded }),
            None => Ok(()),
        }
    }
}

impl Starter for GlobalStarter {
    fn start<'a>(&'a mut self, supervisor: &'a Context) -> Starting<'a, StartFailure> {
        Box::pin(async {
            let server = match self.launched.take() {
                Some(server) => server,
                None => self.check(supervisor).map(|()| (self.launch)(supervisor))?,
            };
            let started = server.started().await;
            if let Err(StartFailure { error: StartError::Taken { by }, .. }) = started {
                self.holder = Some(by);
            }
            started
        })
    }

    fn has_failed(&self, reason: &ExitReason, supervisor: &Context) -> bool {
        !reason.is_name_lost() && !supervisor.runtime().remote().is_some_and(|node| node.is_leaving())
    }

    fn launch_early(&mut self, supervisor: &Context) -> bool {
        self.launched = self.check(supervisor).is_ok().then(|| (self.launch)(supervisor));
        self.launched.is_some()
    }

    fn needs_peers(&self) -> bool {
        true
    }

    fn boxed_clone(&self) -> Box<dyn Starter> {
        Box::new(Self {
            name: self.name.clone(),
            launch: self.launch.clone(),
            holder: self.holder,
            launched: None,
        })
    }
}
