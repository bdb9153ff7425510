//! `regatta node`

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use regatta::ExitReason;
use regatta_text::exit;
use tokio::runtime::Runtime;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{fmt, reload};

use super::signals::StopSignals;
use super::support::{UNAVAILABLE, bad_file, fail, with_tokio, without_suite_options};
use crate::node::{Log, NodeFile};

/// How long a node that ends waits for the reader of its log.
const LAST_LINES_WITHIN: Duration = Duration::from_secs(2);

/// Start a node from a file or variables, without any code.
#[derive(Debug, Args)]
#[command(args = without_suite_options(), after_help = r#"An example:

    name  = "b"
    seeds = ["a", "10.0.0.1:4370"]   # your nodes on this machine, or addresses

    [[process]]
    behaviour = "relay"              # echo, counter, relay, ticker or watcher
    global    = "front"
    to        = "stock"

Further keys: address, advertise, secret_file, identity, issuer, development, acl, audit, expect_nodes,
forget_after, http, leave_within; for a process: group.
A variable such as REGATTA_EXPECT_NODES overrides its key.
Exit codes: 0 stopped or drained, 64 wrong command line, 65 wrong settings, 69 the node cannot start,
70 its processes were given up."#)]
pub struct NodeArgs {
    /// A TOML file with settings and processes [default: the one in REGATTA_SETTINGS, if that is set].
    file: Option<PathBuf>,
}

impl NodeArgs {
    /// Runs the node until it is interrupted or drained.
    #[must_use]
    pub fn run(&self) -> u8 {
        match NodeFile::read(self.file.as_deref()) {
            Ok(file) => with_tokio(|tokio| run_with_log(tokio, &file)),
            Err(mistakes) => bad_file(&mistakes),
        }
    }
}

/// Why a node has left its cluster.
enum End {
    AsAsked,
    SupervisorEnded(ExitReason),
}

fn run_with_log(tokio: &Runtime, file: &NodeFile) -> u8 {
    let log = match Log::start(std::io::stderr()) {
        Ok(log) => log,
        Err(error) => return fail(UNAVAILABLE, error),
    };

    let served = tokio.block_on(serve(file, log.clone()));
    log.drain(LAST_LINES_WITHIN);
    match served {
        Ok(End::AsAsked) => exit::PASS,
        Ok(End::SupervisorEnded(reason)) => {
            fail(exit::INTERNAL, format!("the supervisor of the processes has ended: {reason}"))
        }
        Err(error) => fail(UNAVAILABLE, error),
    }
}

async fn serve(file: &NodeFile, output: Log) -> Result<End, Box<dyn Error>> {
    // An operator must not be able to hide operations by changing the level.
    let filter = |level| Targets::new().with_default(level).with_target("regatta::audit", LevelFilter::INFO);
    let (level, log) = reload::Layer::new(filter(LevelFilter::INFO));
    let lines =
        fmt::layer().with_target(false).with_writer(move || output.clone()).log_internal_errors(false);
    tracing_subscriber::registry().with(level).with(lines).try_init()?;

    let mut signals = StopSignals::listen()?;
    let (node, supervisor) = tokio::select! {
        biased;
        started = file.start() => started?,
        // The lookup of an advertised host name can take long.
        () = signals.received() => return Ok(End::AsAsked),
    };
    node.on_log_level(move |level| drop(log.reload(filter(level))));
    tracing::info!("ready; look inside with `regatta attach {}`", node.name());

    // A node without its processes must not look healthy to a service manager.
    let end = tokio::select! {
        biased;
        () = signals.received() => End::AsAsked,
        () = node.ended() => End::AsAsked,
        reason = supervisor.join() => {
            // An operator's `drain` stops the supervisor too.
            if node.time_to_leave().is_some() { End::AsAsked } else { End::SupervisorEnded(reason) }
        }
    };

    tokio::select! {
        _ = node.leave(file.settings.leave_within()) => {}
        () = signals.repeated() => {
            node.leave(Duration::ZERO).await;
        }
    }
    node.runtime().shutdown().await;
    tracing::info!("left the cluster");
    Ok(end)
}
