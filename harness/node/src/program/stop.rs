//! Shuts a program down, and judges its status.

use std::any::Any;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use regatta_scenario::document::finding::Ending;
use regatta_scenario::model::Program;
use rustix::process::Signal;
use tokio::time::sleep;

use super::child::Child;
use crate::behaviour::Setup;
use crate::behaviour::machine::Group;
use crate::signals::signal_of;

const LOOK_FOR_END_EVERY: Duration = Duration::from_millis(10);
const OF_A_CRASH: [i32; 5] = [libc::SIGSEGV, libc::SIGABRT, libc::SIGBUS, libc::SIGILL, libc::SIGFPE];
/// Shells and the JVM report an end by a signal as this plus its number.
const SIGNALLED: i32 = 128;

/// A program that has got its signal.
pub(super) struct Shutdown {
    signal: Signal,
    /// The statuses that its file lists.
    listed: Vec<i32>,
    has_image: bool,
    _adoption: Option<Box<dyn Any + Send>>,
}

impl Shutdown {
    /// Docker signals only the first process of a container, and servers with workers rely on that.
    pub(super) fn begin(child: &Child, program: &Program, setup: &Setup) -> Self {
        let image = setup.machine().image().filter(|_| program.image.is_some());
        let of_image = image.and_then(|image| Signal::from_named_raw(image.stop_signal));
        let signal = of_image.unwrap_or_else(|| program.stop_signal.map_or(Signal::TERM, signal_of));

        let adoption = child.group.adopt_orphans();
        if image.is_some() {
            child.group.signal_first(signal);
        } else {
            child.group.signal(signal);
        }
        let listed = program.stop_status.iter().copied().map(i32::from).collect();
        Self { signal, listed, has_image: image.is_some(), _adoption: adoption }
    }

    /// Waits for its end, and returns whether that is clean. No orchestrator minds the status of a program that it has stopped. So
    /// for an image, and if a fault has `is_excused` it, only a crash counts, unless the file lists statuses.
    ///
    /// # Errors
    /// Its status is not known.
    pub(super) async fn finish(
        self,
        child: &mut Child,
        is_excused: bool,
    ) -> Result<Result<(), Ending>, String> {
        let Self { signal, listed, has_image, .. } = &self;
        let usual = if is_excused || *has_image {
            Vec::from_iter(0..=255)
        } else {
            vec![0, SIGNALLED + signal.as_raw()]
        };
        let status = child.exit().await?;
        let first = judge_shutdown(&child.name, status, if listed.is_empty() { &usual } else { listed });
        if *has_image {
            // A container ends with its first process.
            child.group.kill();
            return Ok(first);
        }

        // A shell dies of the signal at once, and leaves the shutdown to the server that it has started without `exec`.
        let is_wrapper = status.signal() == Some(signal.as_raw());
        if !is_wrapper && first.is_err() {
            return Ok(first);
        }
        let orphans = group_has_ended(&*child.group).await;
        // A filter in the shell's pipe ends when its reader does.
        let clean = [&listed[..], &usual, &[SIGNALLED + libc::SIGPIPE]].concat();
        let mut orphans = orphans.into_iter().filter(|_| is_wrapper);
        Ok(orphans.try_for_each(|status| judge_shutdown(&child.name, status, &clean)).and(first))
    }
}

/// `clean` has the statuses with which a process may end its shutdown.
fn judge_shutdown(name: &str, status: ExitStatus, clean: &[i32]) -> Result<(), Ending> {
    let name = name.to_owned();
    if status.signal().is_some_and(|signal| OF_A_CRASH.contains(&signal)) {
        return Err(Ending::CrashInShutdown { name, status: status.to_string() });
    }
    let code = status.code().unwrap_or_else(|| SIGNALLED + status.signal().unwrap_or_default());
    if clean.contains(&code) {
        Ok(())
    } else {
        Err(Ending::UnlistedStatus { name, status: status.to_string(), code })
    }
}

/// A script may end before the processes that it has started. Returns how those have ended, as far as that is known.
pub(super) async fn group_has_ended(group: &dyn Group) -> Vec<ExitStatus> {
    let mut orphans = group.take_orphans();
    while group.has_processes() {
        sleep(LOOK_FOR_END_EVERY).await;
        orphans.extend(group.take_orphans());
    }
    orphans
}
