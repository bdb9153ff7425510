//! An exploration on a terminal: its progress, and its result.
//!
//! The progress goes to the standard error. If that is not a terminal, there is one line every 10 s. With new seeds,
//! the first line of the output names the first seed, so that the search can be repeated with `--seeds`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use owo_colors::Style;
use parking_lot::Mutex;
use regatta_scenario::document::Outcome;
use regatta_scenario::document::explore::{Discovery, Exploration, Phase, Runs, Source};
use regatta_scenario::document::finding::Subject;
use regatta_text::{name_text, plural};

use super::output::Output;
use super::terminal::style;
use crate::run::{Reached, SlowRuns};

/// The width of the word that begins an entry, as in the report of runs.
const WORD_WIDTH: usize = 11;
/// A terminal with fewer columns gets no column for that word.
const NARROW: usize = 72;
/// How often the progress is redrawn on a terminal, and how often it is logged elsewhere.
const DRAW_EVERY: Duration = Duration::from_millis(100);
const LOG_EVERY: Duration = Duration::from_secs(10);
/// A little longer than a slow run waits between its reports.
const SLOW_RUN_SHOWN_FOR: Duration = Duration::from_secs(3);
/// How many sources a list shows, and how many lines of values.
const LISTED_MAX: usize = 5;
const VALUE_LINES_MAX: usize = 12;

/// Shows how far an exploration has come, and each finding as it comes.
pub(crate) struct Progress {
    /// When it ends, if by time.
    time: Option<Duration>,
    /// How many runs it has, if it ends by seeds.
    runs: Option<u64>,
    /// Whether its findings are shrunk. Otherwise their files are only run again.
    shrinks: bool,
    /// The number of findings that were shown.
    announced: usize,
    shown: Instant,
    /// The latest report of a slow run, and when it came.
    slow: Arc<Mutex<Option<(Instant, Reached)>>>,
}

impl Progress {
    pub(crate) fn new(time: Option<Duration>, runs: Option<u64>, shrinks: bool) -> Self {
        Self { time, runs, shrinks, announced: 0, shown: Instant::now(), slow: Arc::default() }
    }

    /// Takes what slow runs report, for the next line.
    pub(crate) fn slow_runs(&self) -> SlowRuns {
        let slow = self.slow.clone();
        SlowRuns::new(move |reached| *slow.lock() = Some((Instant::now(), reached)))
    }

    pub(crate) fn show(&mut self, out: &mut Output<'_>, exploration: &Exploration) {
        for Discovery { finding, found_after_ms, seeds, sources, .. } in
            &exploration.findings[self.announced..]
        {
            Self::clear(out);
            let message = finding.message.lines().next().unwrap_or_default();
            let run = format!("{}, seed {}, after {}", sources[0], seeds[0], time(*found_after_ms));
            // On one line with its message, the name of that check would read as a contradiction.
            let check =
                if finding.subject == Subject::Exit { String::new() } else { format!("{}: ", finding.what) };
            entry(out, "found", style(finding.outcome), &format!("{check}{message} ({run})"));
        }
        self.announced = exploration.findings.len();

        if self.shown.elapsed() < if out.live { DRAW_EVERY } else { LOG_EVERY } {
            return;
        }
        self.shown = Instant::now();
        let (word, mut text) = match exploration.phase {
            Phase::Exploring => (self.elapsed(exploration), self.counts(exploration, is_narrow(out))),
            _ if self.shrinks => ("shrinking".to_owned(), findings_left(exploration)),
            _ => ("repeating".to_owned(), findings_left(exploration)),
        };
        if let Some((at, Reached { seed, virtual_time, phase })) = &*self.slow.lock()
            && at.elapsed() < SLOW_RUN_SHOWN_FOR
        {
            text += &format!("; seed {seed} is at {} s of virtual time, {phase}", virtual_time.as_secs());
        }
        let line =
            if is_narrow(out) { format!("{word} {text}") } else { format!("{word:>WORD_WIDTH$}  {text}") };
        if out.live {
            out.overwrite(&out.paint(&line, Style::new().dimmed()));
        } else {
            writeln!(out, "{line}");
        }
    }

    /// Removes the line that is overwritten.
    pub(crate) fn clear(out: &mut Output<'_>) {
        if out.live {
            out.overwrite("");
        }
    }

    fn elapsed(&self, exploration: &Exploration) -> String {
        let clock = |seconds: u64| format!("{}:{:02}", seconds / 60, seconds % 60);
        let elapsed = clock(exploration.duration_ms / 1000);
        self.time.map_or(elapsed.clone(), |time| format!("{elapsed}/{}", clock(time.as_secs())))
    }

    fn counts(&self, exploration: &Exploration, is_narrow: bool) -> String {
        let total = exploration.runs.total;
        let rate = rate(exploration);
        let found = exploration.findings.len();
        let situations = exploration.situations.len();
        let reached = situations - exploration.unreached().count();
        if is_narrow {
            let reached =
                if situations == 0 { String::new() } else { format!(", {reached}/{situations} reached") };
            return format!("{found} found, {rate}/s{reached}");
        }

        let runs = self.runs.map_or_else(|| plural(total, "run"), |all| format!("{total} of {all} runs"));
        let mut parts = vec![format!("{runs} ({rate}/s)")];
        if situations > 0 {
            parts.push(format!("{reached} of {}", plural(situations, "situation")));
        }
        parts.push(plural(found, "finding"));
        parts.join(", ")
    }
}

fn findings_left(exploration: &Exploration) -> String {
    let open = || exploration.findings.iter().filter(|found| found.file.is_none() && found.note.is_none());
    let smallest = open().find_map(|found| found.after).map_or(String::new(), |size| format!(", at {size}"));
    format!("{} left{smallest}", plural(open().count(), "finding"))
}

/// Writes the result: each finding, what was not reached or not judged, and the totals.
pub(crate) fn report(out: &mut Output<'_>, exploration: &Exploration, is_verbose: bool) {
    let yellow = Style::new().yellow();
    let dimmed = Style::new().dimmed();
    for found in exploration.findings.iter().chain(&exploration.limits) {
        writeln!(out);
        discovery(out, found);
    }
    writeln!(out);

    for name in exploration.unreached() {
        entry(out, "unreached", yellow, name);
    }
    let untried = exploration.faults.iter().filter(|(_, count)| **count == 0);
    let untried: Vec<&str> = untried.map(|(kind, _)| kind.as_str()).collect();
    if !untried.is_empty() {
        entry(out, "not tried", yellow, &untried.join(", "));
    }
    for (reason, runs) in &exploration.unjudged {
        entry(out, "not judged", yellow, &format!("{}: {reason}", plural(*runs, "run")));
    }
    for source in exploration.unjudged_sources() {
        entry(out, "not judged", yellow, &format!("every run of {}", source.name));
    }
    let not_run = exploration.sources.iter().filter(|source| source.runs.total == 0);
    let not_run: Vec<String> = not_run.map(|source| source.name.clone()).collect();
    if !not_run.is_empty() {
        entry(out, "not run", yellow, &some_of(&not_run));
    }
    for source in &exploration.sources {
        if is_verbose {
            entry(out, "explored", dimmed, &format!("{}: {}", source.name, runs(source.runs)));
        }
        if is_verbose || exploration.sources.len() <= LISTED_MAX {
            judged_checks(out, source);
        }
        unjudged_checks(out, source);
        if exploration.findings.is_empty() && exploration.limits.is_empty() {
            untested_checks(out, source);
        }
        for why in &source.untested_faults {
            entry(out, "invalid", yellow, &format!("{}: {why}", source.name));
        }
        for (step, counts) in &source.tolerated_steps {
            let remedy = "if it is a check, make its command an `[[expect]]`";
            entry(out, "tolerated", yellow, &format!("{step} in {}: {counts}; {remedy}", source.name));
        }
        known_bugs(out, source);
    }
    if !is_verbose && exploration.sources.len() > LISTED_MAX {
        let checks = exploration.sources.iter().flat_map(|source| source.checks.values());
        let count = plural(checks.filter(|runs| runs.with_faults > 0).count(), "check");
        entry(out, "judged", dimmed, &format!("{count} under faults; --verbose says in how many runs"));
    }
    if is_verbose {
        for (name, runs) in exploration.situations.iter().filter(|(_, runs)| **runs > 0) {
            entry(out, "reached", dimmed, &format!("{name} in {}", plural(*runs, "run")));
        }
        for left in &exploration.deselected {
            entry(out, "deselected", dimmed, &format!("{}: {}", left.name, left.reason));
        }
    } else if !exploration.deselected.is_empty() {
        let count = plural(exploration.deselected.len(), "scenario");
        entry(out, "deselected", dimmed, &format!("{count}; --verbose says why"));
    }
    totals(out, exploration);
}

/// Writes in how many runs the checks of a source were judged, with one entry for equal numbers.
fn judged_checks(out: &mut Output<'_>, source: &Source) {
    let mut groups: BTreeMap<(u64, u64), Vec<&str>> = BTreeMap::new();
    for (id, runs) in source.checks.iter().filter(|(_, runs)| runs.total > 0) {
        groups.entry((runs.total, runs.with_faults)).or_default().push(id);
    }
    for ((total, with_faults), ids) in groups.into_iter().rev() {
        let runs = format!("{total} of {}, {with_faults} with faults", plural(source.runs.total, "run"));
        entry(
            out,
            "judged",
            Style::new().dimmed(),
            &format!("{} in {}: {runs}", ids.join(", "), source.name),
        );
    }
}

/// Names the checks that make the search invalid.
fn untested_checks(out: &mut Output<'_>, source: &Source) {
    let ids: Vec<&str> = source.untested_checks().collect();
    if ids.is_empty() {
        return;
    }
    if source.runs_with_faults == 0 {
        let text = format!(
            "{} in {}: not judged under faults, because none has reached anything",
            ids.join(", "),
            source.name
        );
        entry(out, "invalid", Style::new().yellow(), &text);
    } else {
        let text = format!(
            "{} in {}: judged in none of {} with faults; explore more seeds or fewer `--faults`, \
             or give `despite = []` to an expectation that need not hold under faults",
            ids.join(", "),
            source.name,
            plural(source.runs_with_faults, "run")
        );
        entry(out, "invalid", Style::new().yellow(), &text);
    }
}

/// Writes one entry for all checks of a source that have the same reason, and then its notes.
fn unjudged_checks(out: &mut Output<'_>, source: &Source) {
    let mut groups: BTreeMap<(bool, &str), Vec<&str>> = BTreeMap::new();
    for check in &source.unjudged_checks {
        groups.entry((check.judged_runs > 0, &check.reason)).or_default().push(&check.id);
    }
    for ((was_judged, reason), ids) in groups {
        let (word, style) = if was_judged {
            ("limited", Style::new().dimmed())
        } else {
            ("not judged", Style::new().yellow())
        };
        entry(out, word, style, &format!("{} in {}: {reason}", ids.join(", "), source.name));
    }
    for note in &source.notes {
        entry(out, "note", Style::new().dimmed(), &format!("{}: {note}", source.name));
    }
}

/// Writes how often each known bug of a source has occurred, and whether they leave little to search.
fn known_bugs(out: &mut Output<'_>, source: &Source) {
    let yellow = Style::new().yellow();
    let indent = indent(out);
    let all = format!("{} of {}", plural(source.runs.total, "run"), source.name);
    for bug in &source.known {
        if bug.runs == 0 {
            entry(out, "not met", yellow, &bug.signature);
            wrapped(
                out,
                &indent,
                &format!("this known bug occurred in none of {all}; if it is fixed, remove its line"),
            );
            continue;
        }
        entry(out, "known", yellow, &bug.signature);
        wrapped(out, &indent, &format!("in {} of {all}: {}", bug.runs, bug.reason));
        for (name, runs) in &bug.consequences {
            wrapped(out, &indent, &format!("taken for its consequence in {}: {name}", plural(*runs, "run")));
        }
    }
    if source.runs.known > source.runs.total / 2 {
        let text = format!(
            "known bugs end most runs, {} of {all}, so the search sees little else; fix them, or avoid them with `--faults`",
            source.runs.known
        );
        entry(out, "note", Style::new().dimmed(), &text);
    }
}

fn totals(out: &mut Output<'_>, exploration: &Exploration) {
    let Exploration { first_seed, end_seed, findings, situations, .. } = exploration;
    let is_real = exploration.virtual_ms == 0 && exploration.runs.total > exploration.runs.unjudged;
    let speed = if is_real {
        "in real time".to_owned()
    } else {
        format!("{} a second, {} simulated", rate(exploration), time(exploration.virtual_ms))
    };
    entry(out, "seeds", Style::new().bold(), &format!("{first_seed}..{end_seed}"));
    entry(out, "runs", Style::new().bold(), &format!("{}; {speed}", runs(exploration.runs)));
    entry(out, "faults", Style::new().bold(), &faults(&exploration.faults));
    if !exploration.fault_points.is_empty() {
        let fired: u64 = exploration.fault_points.values().sum();
        let points = some_of(&super::faults::points(&exploration.fault_points));
        entry(out, "points", Style::new().bold(), &format!("{fired} fired; {points}"));
    }
    if !situations.is_empty() {
        let reached = situations.len() - exploration.unreached().count();
        entry(out, "situations", Style::new().bold(), &format!("{reached} of {} reached", situations.len()));
    }

    let untested = exploration.sources.iter().flat_map(Source::untested_checks).count();
    let at_limits: u64 = exploration.limits.iter().map(|limit| limit.runs).sum();
    let (verdict, colour) = match findings.len() {
        0 if at_limits > 0 => {
            (format!("{} ended at a limit of the harness", plural(at_limits, "run")), Style::new().yellow())
        }
        0 if exploration.runs.unjudged == exploration.runs.total => {
            ("no run was judged".to_owned(), Style::new().yellow())
        }
        0 if exploration.sources.iter().any(|source| !source.untested_faults.is_empty()) => {
            ("an invalid search: a fault or a check was never tested".to_owned(), Style::new().yellow())
        }
        0 if untested > 0 => (
            format!("an invalid search: {} not judged under faults", plural(untested, "check")),
            Style::new().yellow(),
        ),
        0 if exploration.sources.iter().any(|source| source.runs.unjudged == source.runs.total) => {
            ("an invalid search: not every source was judged".to_owned(), Style::new().yellow())
        }
        0 => ("no finding".to_owned(), Style::new().green()),
        count => (plural(count, "finding"), Style::new().red()),
    };
    let verdict = out.paint(&verdict, colour.bold());
    let end = if exploration.phase == Phase::Interrupted { ", then interrupted" } else { "" };
    let met = exploration.sources.iter().flat_map(|source| &source.known).filter(|bug| bug.runs > 0);
    let known = match met.map(|bug| &bug.signature).collect::<BTreeSet<_>>().len() {
        0 => String::new(),
        count => format!("; {} set aside", plural(count, "known bug")),
    };
    writeln!(out, "\n{verdict} in {}{end}{known}", time(exploration.duration_ms));
}

/// `31; 20 crash, 11 pause`, the most frequent kind first.
fn faults(counts: &BTreeMap<String, u64>) -> String {
    let mut kinds: Vec<(&String, &u64)> = counts.iter().filter(|(_, count)| **count > 0).collect();
    if kinds.is_empty() {
        return "none".to_owned();
    }
    kinds.sort_by_key(|(_, count)| Reverse(**count));
    let kinds: Vec<String> = kinds.into_iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    format!("{}; {}", counts.values().sum::<u64>(), kinds.join(", "))
}

/// `120 runs, 3 failed, 2 not judged`
fn runs(runs: Runs) -> String {
    let parts = [
        (runs.failed, "failed"),
        (runs.known, "known"),
        (runs.partly_judged, "partly judged"),
        (runs.unjudged, "not judged"),
        (runs.repeated, "run twice"),
    ];
    let parts = parts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!(", {count} {word}"));
    plural(runs.total, "run") + &parts.collect::<String>()
}

fn discovery(out: &mut Output<'_>, found: &Discovery) {
    let finding = &found.finding;
    entry(out, finding.outcome.name(), style(finding.outcome), &finding.what);
    let indent = indent(out);
    for line in finding.message.lines() {
        wrapped(out, &indent, line);
    }
    // A limit has no folder with the rest of its stack.
    let lines_max = if finding.outcome == Outcome::Unsupported { usize::MAX } else { VALUE_LINES_MAX };
    for line in finding.values.iter().flat_map(|values| values.lines()).take(lines_max) {
        writeln!(out, "{indent}{}", out.paint(&format!("| {line}"), Style::new().dimmed()));
    }

    for note in &found.run_notes {
        format!("note: {note}").lines().for_each(|line| wrapped(out, &indent, line));
    }

    let seeds: Vec<String> = found.seeds.iter().map(ToString::to_string).collect();
    let more = if found.runs > seeds.len() as u64 { " …" } else { "" };
    let runs = format!(
        "in {} of {}; seeds {}{more}",
        plural(found.runs, "run"),
        some_of(&found.sources),
        seeds.join(" ")
    );
    wrapped(out, &indent, &runs);
    if let Some((before, after)) = found.before.zip(found.after) {
        wrapped(
            out,
            &indent,
            &format!(
                "shrunk to {after} (from {} and {})",
                plural(before.steps, "step"),
                plural(before.strikes, "strike")
            ),
        );
    }
    if let Some(note) = &found.note {
        wrapped(out, &indent, note);
    }
    if let Some(events) = &found.entity_events {
        writeln!(out, "{indent}{}", out.paint(super::entities::LABEL, Style::new().bold()));
        for line in events.lines() {
            writeln!(out, "{indent}{}", out.paint(&format!("| {line}"), Style::new().dimmed()));
        }
    }
    // Commands and paths stay on one line, so that they can be copied.
    for (label, text) in [("again with", &found.again), ("explained in", &found.folder)] {
        if let Some(text) = text {
            writeln!(out, "{indent}{}  {text}", out.paint(label, Style::new().bold()));
        }
    }
    if let Some(line) = &found.set_aside_with {
        let label =
            out.paint("to set it aside, add this line at the top of your scenario:", Style::new().bold());
        writeln!(out, "{indent}{label}");
        writeln!(out, "{indent}{line}");
    }
}

/// Writes a word and its text.
pub(crate) fn entry(out: &mut Output<'_>, word: &str, style: Style, text: &str) {
    let word = if is_narrow(out) { format!("{word} ") } else { format!("{word:>WORD_WIDTH$}  ") };
    write!(out, "{}", out.paint(&word, style));
    fill(out, word.chars().count(), text);
}

fn wrapped(out: &mut Output<'_>, indent: &str, text: &str) {
    write!(out, "{indent}");
    fill(out, indent.len(), text);
}

/// Writes a text from this column on, with its line breaks as `\n`. On a terminal, its lines break between words.
fn fill(out: &mut Output<'_>, mut column: usize, text: &str) {
    let indent = indent(out);
    let columns = out.columns.unwrap_or(usize::MAX);
    for (index, word) in name_text(text).split(' ').enumerate() {
        let width = word.chars().count();
        if index > 0 && column + 1 + width > columns {
            write!(out, "\n{indent}");
            column = indent.len();
        } else if index > 0 {
            write!(out, " ");
            column += 1;
        }
        write!(out, "{word}");
        column += width;
    }
    writeln!(out);
}

fn indent(out: &Output<'_>) -> String {
    " ".repeat(if is_narrow(out) { 2 } else { WORD_WIDTH + 2 })
}

fn is_narrow(out: &Output<'_>) -> bool {
    out.columns.is_some_and(|columns| columns < NARROW)
}

/// `a, b, c, d, e and 7 more`
pub(crate) fn some_of(names: &[String]) -> String {
    match names.split_at_checked(LISTED_MAX) {
        Some((shown, rest)) if !rest.is_empty() => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

fn rate(exploration: &Exploration) -> String {
    let rate = exploration.rate();
    if rate < 10.0 { format!("{rate:.1}") } else { format!("{rate:.0}") }
}

/// `4.2 s`, `12 min`, `3.5 h`
fn time(milliseconds: u64) -> String {
    let seconds = milliseconds as f64 / 1000.0;
    match milliseconds / 1000 {
        0..120 => format!("{seconds:.1} s"),
        120..7200 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.1} h", seconds / 3600.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_says_shrinking_only_if_findings_are_shrunk() {
        let mut exploration = Exploration::new(0);
        exploration.phase = Phase::Shrinking;

        for (shrinks, word) in [(true, "shrinking"), (false, "repeating")] {
            let mut progress = Progress::new(None, None, shrinks);
            progress.shown -= LOG_EVERY;
            let mut text = Vec::new();
            progress.show(&mut Output::plain(&mut text), &exploration);
            assert_eq!(String::from_utf8_lossy(&text).trim(), format!("{word}  0 findings left"));
        }
    }
}
