//! Starts a trace on the nodes, and reads it until it stops.
//!
//! With `--follow`, everything that a process sends after a traced message is traced too, until it receives a message that is
//! not traced. Typed calls, casts and replies within one node are never encoded, so `--payloads` cannot show them.

use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use regatta::Pid;
use regatta::attach::{
    Action, Inspect, Operate, Process, ReadTrace, StartTrace, TRACE_MESSAGES_MAX, TraceEvent, TracePage,
    TraceStage, TraceState,
};
use regatta_text::units::duration;
use regatta_text::{files, name_text, plural};

use super::diagram::Diagram;
use super::sequence;
use crate::arguments::path;
use crate::inquiry::{Inquiry, Result};
use crate::payload;
use crate::response::Response;

const READ_EVERY: Duration = Duration::from_millis(50);
/// Events that are read from a node at a time: more than it keeps.
const READ_EVENTS_MAX: u32 = 25_000;
/// Events that are kept, even if a node ignores the limits of the trace.
const EVENTS_MAX: usize = 1_000_000;

/// Show the messages of a process as a sequence diagram.
#[derive(Debug, Clone, Args)]
pub struct Trace {
    process: String,
    /// Also show the messages that these cause, on all nodes.
    #[arg(long)]
    follow: bool,
    /// Stop after N messages.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u32).range(1..=i64::from(TRACE_MESSAGES_MAX)))]
    count: u32,
    /// Stop above N messages within a second.
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = value_parser!(u32).range(1..))]
    rate: u32,
    /// Stop after this time, at most 600s.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    time: Duration,
    /// Call the process as `call` does, and stop after the reply.
    #[arg(long, value_name = "VALUE", num_args = 0.., value_parser = payload::checked)]
    pub(crate) call: Option<Vec<String>>,
    /// Show the first 64 bytes of each payload.
    #[arg(long)]
    payloads: bool,
    /// Also write the diagram as SVG.
    #[arg(long, value_name = "FILE", value_parser = path())]
    svg: Option<PathBuf>,
}

/// A trace that runs on some nodes.
struct Recording<'a> {
    inquiry: &'a Inquiry,
    id: u64,
    /// The only node, unless the trace runs on all.
    only: Option<&'a str>,
    events: Vec<TraceEvent>,
    /// How many of them are deliveries.
    delivered: usize,
    lost: u64,
}

impl Trace {
    pub(crate) async fn run(&self, inquiry: &Inquiry) -> Result {
        let unwritable = |path, error| format!("cannot write `{}`: {error}", name_text(path));
        if let Some(path) = &self.svg {
            files::check_writable(path).map_err(|error| unwritable(path, error))?;
        }
        let (home, target) = inquiry.resolve(&self.process).await?;
        let process = inquiry.ask(home, &Inspect { target, mailbox_max: 0 }).await?.process;
        let id = RandomState::new().hash_one(0);
        let mut recording = Recording {
            inquiry,
            id,
            only: (!self.follow).then_some(home),
            events: Vec::new(),
            delivered: 0,
            lost: 0,
        };
        let stopped = self.record(&mut recording, home, &process).await;
        recording.read(true).await;
        let Some(stopped) = stopped else { return Ok(Response::default()) };

        let mut messages = sequence::messages(recording.events);
        // Other nodes have recorded what they sent before the trace ran on the node of the process.
        let first = messages
            .iter()
            .position(|message| message.delivered.is_some() || message.event.from == process.pid);
        messages.drain(..first.unwrap_or(0));
        messages.truncate(self.count as usize);
        let diagram = Diagram::new(inquiry, &process, &messages).await;
        let (mut lines, svg) = (diagram.lines(), diagram.svg());
        lines.push(format!("{}; stopped by: {stopped}", plural(messages.len(), "message")));
        if recording.lost > 0 {
            inquiry.fail(
                format!("{} events were lost, because they came faster than they were read", recording.lost)
                    .into(),
            );
        }
        if let Some(path) = &self.svg
            && let Err(error) = files::write(path, &svg)
        {
            inquiry.fail(unwritable(path, error).into());
        }
        let summary = [("stopped_by", stopped.into()), ("lost_events", recording.lost.into())].into();
        Ok(Response {
            table: sequence::table(inquiry, &messages),
            lines,
            summary,
            svg: Some(svg),
            ..Response::default()
        })
    }

    /// Returns what has stopped the trace. `None` if it did not start.
    async fn record(
        &self,
        recording: &mut Recording<'_>,
        home: &str,
        process: &Process,
    ) -> Option<&'static str> {
        let inquiry = recording.inquiry;
        let request = &StartTrace {
            id: recording.id,
            process: process.pid,
            names: process.names.clone(),
            follow: self.follow,
            messages_max: self.count,
            rate_max: self.rate,
            duration_ms: self.time.as_millis() as u64,
        };
        // The other nodes start earlier, and must not use up the count in that time.
        let elsewhere = &StartTrace { messages_max: TRACE_MESSAGES_MAX, ..request.clone() };
        let start = |node, request| inquiry.ask_with(node, request, self.payloads);
        inquiry
            .each(|node| async move {
                if self.follow && node != home { start(node, elsewhere).await } else { Ok(()) }
            })
            .await;
        start(home, request).await.map_err(|failure| inquiry.fail(failure)).ok()?;
        if let Some(values) = &self.call {
            let (action, target, payload) =
                (Action::Call.into(), Pid::from(process.pid).into(), payload::encode(values));
            let call =
                Operate { action, target, payload, timeout_ms: request.duration_ms, ..Operate::default() };
            if let Err(failure) = inquiry.ask(home, &call).await {
                inquiry.fail(format!("the call failed: {}", failure.error).into());
            }
        }
        // The nodes stop the trace earlier, unless one is faulty.
        for _ in 0..=2 * self.time.as_millis() / READ_EVERY.as_millis() {
            let stopped = match recording.read(false).await {
                TraceState::CountLimit => Some("count limit"),
                TraceState::RateLimit => Some("rate limit"),
                TraceState::TimeLimit => Some("time limit"),
                TraceState::Exited => Some("end of the process"),
                TraceState::Running if !inquiry.answering().contains(&home) => Some("loss of the node"),
                TraceState::Running
                    if recording.delivered >= self.count as usize || recording.events.len() >= EVENTS_MAX =>
                {
                    Some("count limit")
                }
                TraceState::Running => self.call.as_ref().map(|_| "end of the call"),
            };
            // After a stop, this gives the last messages time to be handled.
            let is_interrupted = !inquiry.wait(READ_EVERY).await;
            if stopped.is_some() || is_interrupted {
                return stopped.or(Some("interrupt"));
            }
        }
        Some("time limit")
    }
}

impl Recording<'_> {
    /// Reads from all nodes. Returns the state of one on which the trace has stopped, if any.
    async fn read(&mut self, end: bool) -> TraceState {
        let pages = self.inquiry.each(|node| self.read_from(node, end)).await;
        self.lost = pages.values().fold(0, |sum, page| page.lost.saturating_add(sum)).max(self.lost);
        let stopped = pages.values().map(TracePage::state).find(|state| *state != TraceState::Running);
        self.delivered += pages
            .values()
            .flat_map(|page| &page.events)
            .filter(|event| event.stage() == TraceStage::Delivered)
            .count();
        self.events.extend(pages.into_values().flat_map(|page| page.events));
        stopped.unwrap_or(TraceState::Running)
    }

    async fn read_from(&self, node: &str, end: bool) -> Result<TracePage> {
        if self.only.is_some_and(|only| only != node) {
            return Ok(TracePage::default());
        }
        self.inquiry.list_whole(node, ReadTrace { id: self.id, end }, READ_EVENTS_MAX).await
    }
}
