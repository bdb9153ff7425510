//! The report on a terminal: a line for each run as it ends, a line for each load, and what went wrong. A verbose report
//! adds tables of all that was measured.
//!
//! Where they apply, the report of a failure also lists the faults, the global names on which nodes disagree, the processes
//! that waited a long time for a reply (with deadlocks marked), the processes that ended abnormally, the last lines that
//! the service logged, each with the step that was running, and the last events of the entities that a finding names.

use std::collections::BTreeMap;
use std::time::Instant;

use owo_colors::Style;
use regatta_scenario::World;
use regatta_scenario::document::{Deselected, Figures, Outcome, Stall};
use regatta_text::{name_text, plural};

use super::notes;
use super::output::Output;
use super::{commands, entities, evidence, faults, json, log, losses, moment, processes, tables};
use crate::run::{Job, RunReport};

/// The width of the bar that shows the progress of several runs.
const BAR_WIDTH: usize = 11;
/// The width of a run's line without its title.
const VERDICT_WIDTH: usize = 24;
/// Lines about the progress of many runs in a verbose report, where no line can be overwritten.
const PROGRESS_LINES: usize = 10;
/// How many seeds are listed.
const SEEDS_SHOWN_MAX: usize = 50;
/// How many losses of files are listed.
const LOSSES_SHOWN_MAX: usize = 12;
/// The indentation of everything below the line of a run.
const INDENT: &str = "             ";

/// Writes the report of some runs.
pub(crate) struct Reporter<'a, 'o> {
    pub(crate) out: &'a mut Output<'o>,
    /// The width of the column with titles.
    width: usize,
    /// The number of runs.
    count: usize,
    /// Whether each scenario runs many times.
    repeats: bool,
    /// Whether to show the details of runs that pass.
    pub(crate) is_verbose: bool,
    started: Instant,
    /// The titles of the current runs.
    running: Vec<String>,
    ended: usize,
    failed: usize,
}

impl<'a, 'o> Reporter<'a, 'o> {
    /// A reporter for `count` runs with titles of up to `width` characters.
    pub(crate) fn new(out: &'a mut Output<'o>, width: usize, count: usize, repeats: bool) -> Self {
        let room = out.columns.map_or(usize::MAX, |columns| columns.saturating_sub(VERDICT_WIDTH));
        Self {
            out,
            width: width.clamp(24, 72).min(room),
            count,
            repeats,
            is_verbose: false,
            started: Instant::now(),
            running: Vec::new(),
            ended: 0,
            failed: 0,
        }
    }

    /// The report of one run as text without colours.
    pub(crate) fn text(report: &RunReport) -> String {
        let mut text = Vec::new();
        let mut out = Output::plain(&mut text);
        let mut reporter = Reporter::new(&mut out, 0, 1, false);
        reporter.end(report, true);
        if !report.detection.is_empty() {
            reporter.table(&tables::detection(std::slice::from_ref(report)));
        }
        drop(out);
        String::from_utf8_lossy(&text).into_owned()
    }

    fn dim(&self, text: &str) -> String {
        self.out.paint(text, Style::new().dimmed())
    }

    /// Writes a line below that of a run: a label, and what it is about.
    fn labelled(&mut self, label: &str, text: &str) {
        let label = self.out.paint(&name_text(label), Style::new().bold());
        writeln!(self.out, "{INDENT}{label}  {text}");
    }

    /// Writes quoted lines below that of a run.
    fn quote(&mut self, text: &str) {
        for line in text.lines() {
            writeln!(self.out, "{INDENT}  {}", self.dim(&format!("| {line}")));
        }
    }

    /// Writes the line about an outcome.
    fn outcome(&mut self, outcome: Outcome, title: &str, about: &str) {
        let word = self.out.paint(&format!("{:>11}", outcome.name()), style(outcome));
        writeln!(self.out, "{word}  {title:<width$}  {about}", width = self.width);
    }

    /// A run starts.
    pub(crate) fn begin(&mut self, job: &Job) {
        self.running.push(job.scenario.title_in(job.world));
        self.draw();
    }

    /// Writes the line that is overwritten: how far the runs have come, and the current ones.
    fn draw(&mut self) {
        if !self.out.live || self.running.is_empty() {
            return;
        }
        let current = self.running.join(", ");
        let line = if self.count == 1 {
            format!("{:>BAR_WIDTH$}  {current}", "running")
        } else {
            let full = BAR_WIDTH * self.ended / self.count;
            let bar = format!("{}{}", "━".repeat(full), "╌".repeat(BAR_WIDTH - full));
            format!("{bar}  {}{}  {current}", self.progress(), self.time_left())
        };
        let line = self.dim(&line);
        self.out.overwrite(&line);
    }

    /// An estimate, if the runs are alike.
    fn time_left(&self) -> String {
        if !self.repeats || self.ended == 0 {
            return String::new();
        }
        let each_s = self.started.elapsed().as_secs_f64() / self.ended as f64;
        format!(", {:.0} s left", each_s * (self.count - self.ended) as f64)
    }

    fn progress(&self) -> String {
        let failed = if self.failed == 0 { String::new() } else { format!(", {} not passed", self.failed) };
        format!("{} of {}{failed}", self.ended, self.count)
    }

    /// A run has ended. Shows what explains its outcome, or else only counts it.
    pub(crate) fn end(&mut self, report: &RunReport, is_shown: bool) {
        let title = report.scenario.title_in(report.world);
        if let Some(at) = self.running.iter().position(|running| *running == title) {
            self.running.remove(at);
        }
        self.ended += 1;
        self.failed += usize::from(report.outcome != Outcome::Pass);
        if self.out.live {
            self.out.overwrite("");
        }
        if is_shown {
            self.show(report);
        }
        let step = self.count.div_ceil(PROGRESS_LINES).max(1);
        if self.is_verbose
            && self.repeats
            && !self.out.live
            && (self.ended.is_multiple_of(step) || self.ended == self.count)
        {
            writeln!(self.out, "{INDENT}{}", self.progress());
        }
        self.draw();
    }

    /// Writes the line of a run and everything that explains its outcome.
    fn show(&mut self, report: &RunReport) {
        let RunReport { scenario, outcome, .. } = report;
        self.outcome(*outcome, &scenario.full_title(), &format!("{:>7.2} s", report.duration.as_secs_f64()));
        for host in &report.hosts {
            writeln!(self.out, "{INDENT}  {}", self.dim(&host.to_string()));
        }
        self.previous_build(report);
        for (id, load) in &report.figures {
            self.load(id, load, report, "");
            let has_times = !report.scenario.simulates_programs(report.world);
            for line in tables::named_requests(load, has_times) {
                writeln!(self.out, "{INDENT}    {line}");
            }
            self.loss(load, "");
            if let Some(stall) = load.stall() {
                self.stall(&stall, "");
            }
        }
        self.evidence(std::slice::from_ref(report));
        for note in &report.notes {
            self.note(&note.text);
        }
        for finding in &report.findings {
            let line = finding.line.map_or_else(String::new, |line| format!(":{line}"));
            let place = self.dim(&format!("{}{line}", name_text(&scenario.file)));
            self.labelled(&finding.what, &place);
            for line in finding.message.lines() {
                writeln!(self.out, "{INDENT}  {line}");
            }
            self.quote(finding.values.as_deref().unwrap_or_default());
        }
        if matches!(outcome, Outcome::Fail | Outcome::Invalid) {
            self.labelled("again with", &commands::run(report));
        }
        if *outcome == Outcome::Fail && report.world == World::Sim {
            self.labelled("smaller with", &commands::shrink(report));
            commands::look(report).inspect(|command| self.labelled("look inside with", command));
        }
        self.faults(report);
        if let Some(views) = report.artifacts.as_deref().and_then(tables::differing_names) {
            self.labelled("names that differ between nodes", "");
            self.quote(&views);
        }
        if let Some(events) = entities::last_events(report) {
            self.labelled(entities::LABEL, "");
            self.quote(&events);
        }
        self.lost_files(report);
        self.processes(report);
        if let Some(folder) = &report.folder {
            self.labelled("explained in", &format!("{}/", name_text(folder)));
        }
        for (label, command) in &report.kept_commands {
            self.labelled(label, command);
        }
        for path in &report.accepted {
            writeln!(self.out, "{INDENT}{} {}", self.dim("accepted"), name_text(path));
        }
    }

    /// Writes the faults that may have led to a failure, or to a limit of the harness.
    fn faults(&mut self, report: &RunReport) {
        let Some(artifacts) = report
            .artifacts
            .as_deref()
            .filter(|_| matches!(report.outcome, Outcome::Fail | Outcome::Unsupported))
        else {
            return;
        };

        let failure = moment::of_failure(&report.findings);
        let lines = faults::until(artifacts, failure);
        if !lines.is_empty() {
            self.labelled(if failure.is_some() { "faults until the failure" } else { "faults" }, "");
            self.quote(&lines);
        }
        if !report.fault_points.is_empty() {
            self.labelled("fault points that fired", "");
            self.quote(&faults::points(&report.fault_points).join("\n"));
        }
    }

    /// Writes what the last power cuts before the failure have lost. The log has all of it.
    fn lost_files(&mut self, report: &RunReport) {
        let losses = report.artifacts.as_ref().map_or(&[][..], |artifacts| &artifacts.disks.losses);
        let losses = losses::until(losses, moment::of_failure(&report.findings));
        if report.outcome == Outcome::Pass || losses.is_empty() {
            return;
        }
        let earlier = losses.len().saturating_sub(LOSSES_SHOWN_MAX);
        self.labelled(
            "what power cuts have lost",
            if earlier > 0 { "(`log.txt` has earlier losses too)" } else { "" },
        );
        self.quote(&losses[earlier..].join("\n"));
    }

    /// Writes what the previous build was, if the scenario uses one.
    fn previous_build(&mut self, report: &RunReport) {
        if report.scenario.uses_previous_build() {
            let none = || "none without --previous: every node ran the current one".to_owned();
            let name = report.previous.as_ref().map_or_else(none, ToString::to_string);
            writeln!(self.out, "{INDENT}  {}  {name}", self.dim("previous build"));
        }
    }

    /// Writes the line of a load.
    fn load(&mut self, id: &str, load: &Figures, report: &RunReport, note: &str) {
        let summary = if report.scenario.simulates_programs(report.world) {
            tables::load_counts(load)
        } else {
            tables::load_summary(load, report.world)
        };
        let id = self.dim(&name_text(id));
        writeln!(self.out, "{INDENT}  {id}  {summary}{note}");
    }

    /// Writes what the runs that have passed have tested.
    fn evidence(&mut self, runs: &[RunReport]) {
        let passed = runs.iter().filter(|run| run.outcome == Outcome::Pass);
        let all: Vec<_> = passed.filter_map(|run| run.evidence.as_ref()).collect();
        if !all.is_empty() {
            writeln!(self.out, "{INDENT}  {}", self.dim(&format!("evidence  {}", evidence::line(&all))));
        }
    }

    /// Writes a limit on the worth of a run.
    fn note(&mut self, text: &str) {
        writeln!(self.out, "{INDENT}  {}  {text}", self.dim("note"));
    }

    /// Writes, below the line of a load, what it has lost.
    fn loss(&mut self, load: &Figures, note: &str) {
        if let Some(loss) = load.loss() {
            writeln!(self.out, "{INDENT}    {}  {loss}{note}", self.out.paint("lost", Style::new().yellow()));
        }
        for (kind, count) in load.breakdown.failures.by_count() {
            writeln!(self.out, "{INDENT}          {count} × {}", name_text(kind));
        }
    }

    /// Writes, below the line of a load, the stall that its percentiles hide.
    fn stall(&mut self, stall: &Stall, note: &str) {
        let label = self.out.paint("stall", Style::new().yellow());
        writeln!(self.out, "{INDENT}    {label}  {stall}{note}");
        writeln!(self.out, "{INDENT}           {}", self.dim(Stall::ADVICE));
    }

    /// Writes which processes ended abnormally, and which waited for others. For a run that passed, one line must do,
    /// in a verbose report.
    fn processes(&mut self, report: &RunReport) {
        let count = report.exits.len() as u64 + report.exits_left_out;
        if report.outcome == Outcome::Pass {
            if let Some(first) = report.exits.first().filter(|_| self.is_verbose) {
                let more = if count > 1 { format!("; and {} more", count - 1) } else { String::new() };
                let text = self.dim(&format!("{}{more}", processes::exit(first)));
                self.labelled("ended abnormally", &text);
            }
            return;
        }
        let waits = processes::waits(report);
        if !waits.is_empty() {
            self.labelled("processes that waited for a reply", "");
            self.quote(&waits);
        }
        if count > 0 {
            self.labelled("processes that ended abnormally", "");
            self.quote(&processes::exits(report));
        }

        let Some(artifacts) = &report.artifacts else { return };
        if !artifacts.threads.is_empty() {
            self.labelled("threads at the end", "");
            self.quote(&artifacts.threads);
        }
        let named = entities::named(&artifacts.entities, &report.findings);
        let lines = log::of_service(artifacts, moment::of_failure(&report.findings), &named);
        if !lines.is_empty() {
            self.labelled("what the service logged", "");
            self.quote(&lines);
        }
    }

    /// Writes how many runs of a scenario passed, and the seeds of the others.
    fn total(&mut self, runs: &[RunReport]) {
        let failed: Vec<_> = runs.iter().filter(|run| run.outcome != Outcome::Pass).collect();
        let outcome = failed.first().map_or(Outcome::Pass, |run| run.outcome);
        let passed = format!("{} of {}", runs.len() - failed.len(), runs.len());
        self.outcome(outcome, &runs[0].scenario.title_in(runs[0].world), &passed);
        self.previous_build(&runs[0]);
        for load in &runs[0].scenario.loads {
            let figures = runs.iter().flat_map(|run| &run.figures).filter(|(id, _)| *id == load.id);
            let mut figures: Vec<&Figures> = figures.map(|(_, figures)| figures).collect();
            let rank =
                |load: &Figures| if load.is_latency() { load.p50_us.unwrap_or_default() } else { load.rate };
            figures.sort_by(|one, other| rank(one).total_cmp(&rank(other)));
            if let Some(median) = figures.get(figures.len() / 2) {
                self.load(
                    &load.id,
                    median,
                    &runs[0],
                    &format!(" (the median of {})", plural(figures.len(), "run")),
                );
            }

            // The run with the median may be one that has lost nothing.
            let lossy: Vec<&Figures> = figures.iter().copied().filter(|load| load.errors > 0).collect();
            if let Some(worst) = lossy.iter().max_by_key(|load| load.errors) {
                self.loss(worst, &format!(" (the worst of {} with a loss)", plural(lossy.len(), "run")));
            }

            let stalls: Vec<Stall> = figures.iter().filter_map(|load| load.stall()).collect();
            if let Some(worst) = stalls.iter().max_by(|one, other| one.share.total_cmp(&other.share)) {
                self.stall(worst, &format!(" (the worst of {} with a stall)", plural(stalls.len(), "run")));
            }
        }

        // Runs that pass have no lines of their own.
        let passed = runs.iter().filter(|run| run.outcome == Outcome::Pass);
        self.evidence(runs);
        let notes = passed.flat_map(|run| run.notes.iter().map(|note| (run.seed, note.text.as_str())));
        notes::summarise(notes).iter().for_each(|note| self.note(note));

        let mut seeds: Vec<u64> = failed.iter().map(|run| run.seed).collect();
        seeds.sort_unstable();
        seeds.dedup();
        if seeds.is_empty() {
            return;
        }
        let mut shown: Vec<_> = seeds.iter().take(SEEDS_SHOWN_MAX).map(ToString::to_string).collect();
        if seeds.len() > SEEDS_SHOWN_MAX {
            shown.push(format!("and {} more", seeds.len() - SEEDS_SHOWN_MAX));
        }
        self.labelled("seeds that did not pass", &shown.join(" "));
    }

    /// Writes why something is missing that the outcome does not depend on.
    pub(crate) fn warn(&mut self, warning: &str) {
        self.labelled("warning", &name_text(warning));
    }

    /// All runs have ended: writes what was left out, what was measured, and the number of runs by outcome.
    pub(crate) fn close(&mut self, reports: &[RunReport], deselected: &[Deselected]) {
        if self.repeats {
            reports.chunk_by(RunReport::is_like).for_each(|runs| self.total(runs));
        }
        self.deselected(deselected);
        if self.is_verbose {
            self.table(&tables::loads(reports));
            self.table(&tables::detection(reports));
        }

        let mut parts = Vec::new();
        for (outcome, word) in [
            (Outcome::Pass, "passed"),
            (Outcome::Fail, "failed"),
            (Outcome::Invalid, "invalid"),
            (Outcome::Unsupported, "unsupported"),
            (Outcome::Internal, "internal errors"),
            (Outcome::Interrupted, "interrupted"),
        ] {
            let count = reports.iter().filter(|report| report.outcome == outcome).count();
            if count > 0 || outcome == Outcome::Pass {
                parts.push(self.out.paint(&format!("{count} {word}"), style(outcome).bold()));
            }
        }
        if !deselected.is_empty() {
            parts.push(self.dim(&format!("{} deselected", deselected.len())));
        }
        let crashed = reports
            .iter()
            .filter(|report| report.outcome == Outcome::Pass && !report.exits.is_empty())
            .count();

        // Not the sum of all durations, since runs may overlap.
        let seconds = self.started.elapsed().as_secs_f64();
        writeln!(self.out, "\n{} in {seconds:.1} s", parts.join(", "));
        if reports.iter().any(|report| report.world != World::Sim && !report.figures.is_empty()) {
            writeln!(self.out, "{}", self.dim(&format!("measured on {}", json::machine(reports))));
        }
        if crashed > 0 && !self.is_verbose {
            let note = format!(
                "processes ended abnormally in {} that passed; see --verbose",
                plural(crashed, "run")
            );
            writeln!(self.out, "{}", self.dim(&note));
        }
    }

    /// Writes what was not run: a line for each reason, or in a verbose report for each scenario.
    fn deselected(&mut self, deselected: &[Deselected]) {
        let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for Deselected { name, reason } in deselected {
            by_reason.entry(reason).or_default().push(name.clone());
        }

        let word = self.dim(&format!("{:>11}", "deselected"));
        for (reason, mut names) in by_reason {
            if names.len() > 1 && !self.is_verbose {
                names = vec![plural(names.len(), "scenario")];
            }
            for name in names {
                writeln!(self.out, "{word}  {name}  {}", self.dim(reason));
            }
        }
    }

    /// Writes a table after an empty line.
    fn table(&mut self, lines: &[tables::Line]) {
        if !lines.is_empty() {
            writeln!(self.out);
        }
        for line in lines {
            let text: String = line.iter().map(|(text, style)| self.out.paint(text, *style)).collect();
            writeln!(self.out, "{text}");
        }
    }
}

pub(super) const fn style(outcome: Outcome) -> Style {
    match outcome {
        Outcome::Pass => Style::new().green(),
        Outcome::Fail | Outcome::Internal => Style::new().red().bold(),
        Outcome::Invalid | Outcome::Unsupported | Outcome::Interrupted => Style::new().yellow(),
    }
}
