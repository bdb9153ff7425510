//! `regatta ca rotate`.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use clap::Args;
use regatta::Identity;
use regatta::cluster::{CaDirectory, RotationStep};
use regatta_console::output::Output;
use regatta_console::program;

use super::copy::{self, Copier};
use super::error::Error;
use super::{running, text};

/// Time between two questions to the running nodes.
const INTERVAL: Duration = Duration::from_millis(500);
/// Time for a node's new certificate to reach its peers if packets are lost.
const PROPAGATION: Duration = Duration::from_secs(2);

/// Replace the CA and all keys, without interrupting the cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
A rotation has three steps, and all nodes must load the files of one step before the next. Without --connect, each \
call takes one step and checks nothing.")]
pub(super) struct Rotate {
    /// Take all steps, and wait after each until the cluster of this running node has loaded it.
    #[arg(long, value_name = "HOST:PORT")]
    connect: Vec<String>,
    /// How long to wait for each step.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = text::duration, requires = "connect")]
    timeout: Duration,
    #[command(flatten)]
    copier: Copier,
}

impl Rotate {
    pub(super) fn run(&self, dir: &Path, out: &mut Output<'_>) -> Result<(), Error> {
        // A mistyped address must not begin a rotation.
        running::look_up(&self.connect)?;

        let ca = CaDirectory::open(dir)?;
        let last = ca.rotation().filter(|_| ca.ca().not_after() >= SystemTime::now());
        drop(ca);
        if let Some(step) = last {
            // The previous call may have failed before the nodes had this step.
            self.deliver(dir, step, out)?;
        }
        loop {
            let step = CaDirectory::open(dir)?.rotate()?;
            writeln!(out, "{}", describe(step));
            if self.connect.is_empty() {
                self.copier.finish(CaDirectory::open(dir)?, out)?;
                if step != RotationStep::Retire {
                    writeln!(out, "  Once they are, run `{} ca rotate` again.", program::name());
                }
                return Ok(());
            }
            self.deliver(dir, step, out)?;
            if step == RotationStep::Retire {
                writeln!(out, "The CA is replaced. Operators need their new folders to connect.");
                return Ok(());
            }
        }
    }

    /// Copies the files and waits until the nodes use them, as far as the options allow.
    fn deliver(&self, dir: &Path, step: RotationStep, out: &mut Output<'_>) -> Result<(), Error> {
        self.copier.run(&mut copy::folders(CaDirectory::open(dir)?), out)?;
        if self.connect.is_empty() {
            return Ok(());
        }
        let deadline = Instant::now() + self.timeout;
        loop {
            sleep(INTERVAL);
            match self.obstacle(dir)? {
                None => break,
                Some(obstacle) if Instant::now() >= deadline => return Err(Error::NotLoaded(obstacle)),
                Some(_) => {}
            }
        }
        writeln!(out, "All nodes are up to date.\n");
        if step == RotationStep::Activate {
            sleep(PROPAGATION);
        }
        Ok(())
    }

    /// What prevents the next step. Members that the directory does not list are ignored: they may be intruders.
    fn obstacle(&self, dir: &Path) -> Result<Option<String>, Error> {
        let operator = CaDirectory::open(dir)?.temporary_operator()?;
        let running = match running::ask(&self.connect, &operator) {
            Err(Error::Client(error)) => return Ok(Some(error.to_string())),
            running => running?,
        };
        let mut behind = Vec::new();
        for (name, folder) in copy::folders(CaDirectory::open(dir)?) {
            behind.extend(match Identity::load(folder) {
                Ok(files) => running::difference(running.get(&name), &files.summary())
                    .map(|why| format!("{name} {why}")),
                Err(error) => Some(error.to_string()),
            });
        }
        Ok((!behind.is_empty()).then(|| behind.join("; ")))
    }
}

pub(super) const fn describe(step: RotationStep) -> &'static str {
    match step {
        RotationStep::Prepare => "Step 1 of 3: created a new CA, and added it to the roots.",
        RotationStep::Activate => "Step 2 of 3: replaced all keys and certificates with those of the new CA.",
        RotationStep::Retire => "Step 3 of 3: removed the old CA from the roots, and deleted its key.",
    }
}
