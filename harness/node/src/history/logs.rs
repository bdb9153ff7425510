//! The latest log lines of each node.
//!
//! A run has its own `tracing` subscriber on the threads of its nodes, so that concurrent runs do not mix,
//! nor mix with the subscriber of the surrounding program. A line belongs to the node that its thread, or in
//! a simulation its task, runs.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_os::allocation::uncounted;
use regatta_text::name_text;
use tracing::field::Field;
use tracing::subscriber::DefaultGuard;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::filter::{LevelFilter, ParseError, Targets, filter_fn};
use tracing_subscriber::fmt::format::{Format, Full, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;

use super::recorder::Recorder;
use super::spawners::Spawners;

/// The target of the lines that a node has printed.
pub(crate) const PRINTED: &str = "printed";

/// Bytes of one node's log that are kept; the oldest lines are dropped.
const LOG_BYTES_MAX: usize = 1 << 20;
/// What is logged when `RUST_LOG` is not set. That includes failed dials, and leaves out the runtime's spans: it would
/// enter one for each poll.
const FILTER: &str = "info,regatta::cluster::core=debug";
/// The same for a run that measures, where every line would be measured too.
const FILTER_MEASURED: &str = "warn";

thread_local! {
    static NODE: RefCell<Option<Arc<str>>> = const { RefCell::new(None) };
    static GUARD: RefCell<Option<DefaultGuard>> = const { RefCell::new(None) };
}

/// The logs of one run.
#[derive(Clone)]
pub struct Logs {
    kept: Arc<Kept>,
    /// The subscriber that writes to them.
    dispatch: Dispatch,
}

#[derive(Default)]
struct Kept {
    logs: Mutex<LiteMap<Arc<str>, Vec<u8>>>,
    last_node: Mutex<Option<Arc<str>>>,
}

impl Logs {
    /// Empty logs, with the recorder's times.
    pub fn new(time: Arc<Recorder>) -> Self {
        let kept = Arc::new(Kept::default());
        Self { dispatch: Dispatch::new(subscriber(time, kept.clone())), kept }
    }

    /// What the report of a run has to say about `RUST_LOG`.
    pub fn note(has_loads: bool) -> Option<String> {
        match wanted()? {
            Ok(_) => has_loads
                .then(|| "`RUST_LOG` is set, so the figures include the cost of its lines".to_owned()),
            Err(error) => {
                Some(format!("`RUST_LOG` is ignored: {error}; write it as in `warn,my_crate=debug`"))
            }
        }
    }

    /// Whether what this thread logs now goes to the logs of a run.
    pub(crate) fn are_collected() -> bool {
        tracing::dispatcher::get_default(Dispatch::is::<Line>)
    }

    /// Adds a line as it is, with its time and its line break.
    pub(crate) fn add(&self, node: Arc<str>, line: &str) {
        self.kept.add(node, line.as_bytes());
    }

    /// Each node's log, by name.
    pub fn texts(&self) -> BTreeMap<String, String> {
        let kept = self.kept.logs.lock();
        kept.iter().map(|(node, log)| (node.to_string(), String::from_utf8_lossy(log).into_owned())).collect()
    }

    /// The node that has logged the latest line.
    pub fn last_node(&self) -> Option<String> {
        self.kept.last_node.lock().as_deref().map(str::to_owned)
    }

    /// Collects what this thread logs while `run` runs.
    pub fn collect<T>(&self, run: impl FnOnce() -> T) -> T {
        tracing::dispatcher::with_default(&self.dispatch, run)
    }

    /// Collects everything that this thread logs from now on, as the log of this node.
    pub fn adopt_thread(&self, node: &Arc<str>) {
        enter_for_good(node);
        self.adopt_thread_as_it_is();
    }

    /// The same, as the log of the node that the thread has, or else of the harness.
    pub fn adopt_thread_as_it_is(&self) {
        GUARD.set(Some(tracing::dispatcher::set_default(&self.dispatch)));
    }
}

/// A subscriber that writes lines with the recorder's times. `RUST_LOG` says what it logs, as in `warn,my_crate=debug`.
pub(crate) fn subscriber<W>(time: Arc<Recorder>, writer: W) -> impl Subscriber + Send + Sync
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let default = if time.messages { FILTER } else { FILTER_MEASURED };
    let default: Targets = default.parse().expect("targets and levels");
    let written = wanted().and_then(Result::ok).unwrap_or_else(|| default.clone());
    // A service may print what differs between runs, such as the id of its process.
    let digested =
        if time.simulated { default.with_target(PRINTED, LevelFilter::OFF) } else { Targets::new() };

    let both = [written.clone(), digested.clone()];
    let levels = both.iter().flat_map(|it| it.iter().map(|(_, level)| level).chain(it.default_level()));
    let level_max = levels.max().unwrap_or(LevelFilter::OFF);
    let filter = filter_fn(move |line| both.iter().any(|it| it.would_enable(line.target(), line.level())))
        .with_max_level_hint(level_max);

    let line = Line { time, written, digested, rest: Format::default().without_time().with_level(false) };
    let lines = tracing_subscriber::fmt::layer().with_ansi(false).event_format(line).with_writer(writer);
    tracing_subscriber::registry().with(lines).with(filter)
}

/// What `RUST_LOG` asks for, if it is set.
fn wanted() -> Option<Result<Targets, ParseError>> {
    Some(std::env::var("RUST_LOG").ok()?.parse())
}

/// A line of the crate `log` has its target in a field.
fn target_of(event: &Event<'_>) -> Cow<'static, str> {
    let mut target = Cow::from(event.metadata().target());
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        if field.name() == "log.target" {
            target = format!("{value:?}").trim_matches('"').to_owned().into();
        }
    });
    target
}

/// Separates a line of such a log into its time and the rest. `None` if it does not begin with a time.
pub fn line_time(line: &str) -> Option<(Duration, &str)> {
    let (time, text) = line.trim_start().split_once(' ')?;
    let (seconds, micros) = time.split_once('.').filter(|(_, micros)| micros.len() == 6)?;
    let (seconds, micros) = (seconds.parse().ok()?, micros.parse::<u32>().ok()?);
    Some((Duration::new(seconds, micros * 1_000), text))
}

/// The message and the fields of a line of such a log, if the line has this `tracing` target.
pub fn logged_by<'a>(target: &str, line: &'a str) -> Option<&'a str> {
    line.split_once(&format!(" {target}: ")).map(|(_, text)| text)
}

/// What a line says if the service has printed or logged it. `None` if its target is in one of Regatta's crates.
pub fn said_by_service(line: &str) -> Option<&str> {
    let is_own = line.contains(" regatta::") || line.contains(" regatta_");
    logged_by(PRINTED, line).or_else(|| (!is_own).then(|| line.trim()))
}

/// Attributes what this thread logs to this node, until the guard is dropped.
pub(crate) fn enter(node: Option<Arc<str>>) -> Entered {
    Entered(NODE.replace(node))
}

/// The node that this thread runs now.
pub(crate) fn current_node() -> Option<Arc<str>> {
    Spawners::of_current_task().unwrap_or_else(|| NODE.try_with(|node| node.borrow().clone()).ok().flatten())
}

/// Attributes all that this thread does from now on to this node.
pub(crate) fn enter_for_good(node: &Arc<str>) {
    NODE.set(Some(node.clone()));
}

/// Restores the thread's previous node.
#[must_use]
pub(crate) struct Entered(Option<Arc<str>>);

impl Drop for Entered {
    fn drop(&mut self) {
        NODE.set(self.0.take());
    }
}

impl Kept {
    fn add(&self, node: Arc<str>, line: &[u8]) {
        *self.last_node.lock() = Some(node.clone());
        let mut kept = self.logs.lock();
        let log = kept.entry(node).or_default();
        if log.len() + line.len() > LOG_BYTES_MAX {
            let half = log.len() / 2;
            let cut = log[half..].iter().position(|byte| *byte == b'\n').map_or(half, |at| half + at + 1);
            log.drain(..cut);
        }
        log.extend_from_slice(line);
    }
}

impl io::Write for &Kept {
    /// Adds a line to the log of the thread's node.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.add(current_node().unwrap_or_else(|| Arc::from("harness")), line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts a line with the time since the run's start, the level, the process that logs it, and the entity whose handler that is.
struct Line {
    time: Arc<Recorder>,
    written: Targets,
    /// `RUST_LOG` does not change these, so a replay that logs more has the same digest.
    digested: Targets,
    rest: Format<Full, ()>,
}

impl Line {
    /// Leaves out the spans, which depend on `RUST_LOG`.
    fn add_to_digest(&self, event: &Event<'_>) {
        let mut text = format!("{:?} {}", current_node(), event.metadata().level());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _as_far_as_it_came = write!(text, " {field}={value:?}");
        });
        self.time.mix_text(&text);
    }
}

impl<S, N> FormatEvent<S, N> for Line
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if regatta_os::linked::start::has_crashed() {
            return Ok(());
        }
        let level = event.metadata().level();
        let target = uncounted(|| target_of(event));
        if self.digested.would_enable(&target, level) {
            uncounted(|| self.add_to_digest(event));
        }
        if !self.written.would_enable(&target, level) {
            return Ok(());
        }

        let now = self.time.now();
        let level = level.as_str();
        write!(writer, "{:>5}.{:06} {level:>5} ", now.as_secs(), now.subsec_micros())?;

        // If `RUST_LOG` enables the runtime's span, that names the process.
        let has_span = context.event_scope().into_iter().flatten().any(|span| span.name() == "process");
        if let Some(pid) = regatta::actor::current().filter(|_| !has_span) {
            write!(writer, "process{{pid={pid}}}: ")?;
        }
        if let Some(entity) = self.time.entities.current_entity() {
            write!(writer, "entity{{{}}}: ", name_text(entity))?;
        }
        self.rest.format_event(context, writer, event)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_line_names_the_process_that_logs_it() {
        let logs = Logs::new(Arc::default());
        let tokio = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let pid = logs.collect(|| {
            tokio.block_on(async {
                let runtime = regatta::Runtime::new();
                let process = runtime.spawn(|_| async { tracing::warn!(target: "shop", "inside") });
                let pid = process.pid();
                process.join().await;
                tracing::warn!(target: "shop", "outside");
                pid
            })
        });

        let text = &logs.texts()["harness"];
        let lines: Vec<&str> = text.lines().filter_map(line_time).map(|(_, line)| line).collect();
        assert_eq!(lines, [&format!(" WARN process{{pid={pid}}}: shop: inside"), " WARN shop: outside"]);
    }

    #[test]
    fn lines_are_kept_by_node_and_the_oldest_give_way() {
        let logs = Logs::new(Arc::default());
        logs.collect(|| {
            let _n1 = enter(Some("n1".into()));
            tracing::warn!("first");
            {
                let _n2 = enter(Some("n2".into()));
                tracing::warn!("other");
            }
            tracing::warn!("second");
        });
        let texts = logs.texts();
        assert!(texts["n1"].contains("first") && texts["n1"].contains("second"), "{texts:?}");
        assert!(texts["n2"].contains("other") && !texts["n2"].contains("first"), "{texts:?}");
        let _n1 = enter(Some("n1".into()));
        for _ in 0..3 * LOG_BYTES_MAX / 100 {
            (&*logs.kept).write_all(&[b"x".repeat(99), b"\n".to_vec()].concat()).expect("it is kept");
        }
        let text = &logs.texts()["n1"];
        assert!(
            text.len() <= LOG_BYTES_MAX && text.starts_with('x') && text.lines().all(|line| line.len() == 99)
        );
    }
}
