//! The report of a gate: the verdict, lost requests, what each tier found, and what the gate is known to detect.

use regatta_scenario::document::lost::Figure;
use regatta_scenario::model::Level;

use super::chart::round_end;
use super::number::{change, figure, named_figure, percent};
use super::{Chart, Line, LineStyle, Marker, Note, Report, Row, Scale, Section, Status};
use crate::gate::GateResult;
use crate::profile::CallPath;
use crate::self_test::SelfTest;
use crate::stats::worse_by;
use crate::tiers::counts::{CountResult, Counts, Growth};
use crate::tiers::exact::ExactResult;
use crate::tiers::paired::PairedComparison;
use crate::tiers::rule::PairedResult;
use crate::tiers::{Metric, Verdict, losing_load};

const UNJUDGED: &str = "no metric has a verdict on the base";

impl Verdict {
    /// The status of a row with this verdict.
    pub(super) const fn status(self) -> Status {
        match self {
            Self::Pass => Status::Neutral,
            Self::Improved => Status::Good,
            Self::Warn => Status::Warning,
            Self::Regression => Status::Bad,
            Self::Inconclusive => Status::Inconclusive,
        }
    }
}

impl GateResult {
    /// The report.
    #[must_use]
    pub fn report(&self) -> Report {
        let losses = self.losses();
        let mut summary = losses.loss_notes();
        summary.extend(self.counts.iter().flat_map(|counts| &counts.metrics).filter_map(greatest_growth));
        summary.extend(self.limits());

        let mut sections = Vec::new();
        if !losses.rows.is_empty() {
            sections.push(losses);
        }
        sections.extend(self.counts.iter().flat_map(|counts| &counts.metrics).filter_map(growth));
        if !self.exact.is_empty() {
            let columns = ["verdict", "scenario", "values"];
            sections.push(Section::of_tests("Exact values", &columns, self.exact.iter().map(exact_row)));
            sections.extend(self.exact.iter().filter(|result| !result.values.is_empty()).map(exact_values));
        }
        sections.extend(self.counts.as_ref().map(counts));
        if let Some(paired) = &self.paired {
            let mut section = paired_section(paired);
            let detects =
                self.self_test.iter().map(|self_test| Note::new(Status::Neutral, self_test.summary()));
            section.notes.extend(detects);
            sections.push(section);
        }
        sections.extend(self.is_base_unjudged().then(unjudged_base));
        let detects = self.self_test.iter().flat_map(SelfTest::sections);
        sections.extend(detects.map(|section| Section { is_collapsed: true, ..section }));
        let status = if self.verdict == Verdict::Pass { Status::Good } else { self.verdict.status() };
        let steal = self.paired.iter().flat_map(|paired| &paired.health).map(|health| health.steal);
        let steal =
            steal.reduce(f64::max).map(|steal| ("Processor time withheld by the host", percent(steal)));
        Report {
            title: "Performance gate".to_owned(),
            verdict: Some((status, self.verdict.name())),
            subtitle: vec![
                format!("{} compared with {}", self.origin.revision, self.baseline()),
                self.origin.machine.to_string(),
            ],
            summary,
            sections,
            details: self.origin.details([("Seed", self.seed.to_string())].into_iter().chain(steal)),
        }
    }

    /// A test for each load that has lost requests in a tier: in this build, or in what that is compared with.
    fn losses(&self) -> Section {
        let exact = self.exact.iter().flat_map(exact_losses);
        let counts = self.counts.iter().flat_map(|counts| &counts.metrics).filter_map(|of| {
            let cells = summed("counts", &of.base, &of.head);
            let row = loss_row(of.verdict, losing_load(&of.metric.name)?, cells?, of.notes.clone());
            Some(at_level(row, of.metric.level))
        });
        let paired = self.paired.iter().flat_map(|paired| &paired.metrics).filter_map(|of| {
            let cells = summed("paired", &of.series.base, &of.series.head);
            let row = loss_row(of.verdict, losing_load(&of.metric.name)?, cells?, of.notes.clone());
            Some(at_level(row, of.metric.level))
        });

        let columns = ["verdict", "load", "tier", "before", "now"];
        Section::of_tests("Lost requests", &columns, exact.chain(counts).chain(paired))
    }

    /// What this build is compared with.
    fn baseline(&self) -> String {
        match (&self.base, self.base_commit.as_ref().and_then(|commit| commit.get(..12))) {
            (Some(base), Some(commit)) if base.starts_with(commit) => base.clone(),
            (Some(base), Some(commit)) => format!("{base} ({commit})"),
            _ => "the accepted values".to_owned(),
        }
    }

    /// What the comparison with the base has left out.
    fn limits(&self) -> Vec<Note> {
        let mut notes = Vec::new();
        if self.is_own_base() {
            let text =
                "the base is this very commit, so no change can show; name an earlier one, such as `HEAD^`";
            notes.push(Note::new(Status::Inconclusive, text));
        }
        let same_programs = self.paired.iter().flat_map(|paired| &paired.same_programs);
        notes.extend(same_programs.map(|text| Note::new(Status::Neutral, text)));
        if self.is_base_unjudged() {
            notes.push(Note::new(Status::Inconclusive, UNJUDGED));
        }
        if self.allocates_more() && self.counts.is_none() {
            let text = "to see which call path allocates more, run `regatta gate --base REV`";
            notes.push(Note::new(Status::Neutral, text));
        }
        notes
    }
}

/// A row with a verdict, what it is on, and further cells.
fn test(verdict: Verdict, name: &str, cells: impl IntoIterator<Item = String>, details: Vec<String>) -> Row {
    let start = [verdict.name().to_owned(), name.to_owned()];
    Row { cells: start.into_iter().chain(cells).collect(), status: verdict.status(), details }
}

/// A metric that only warns cannot make the gate inconclusive, so its row must be no error in JUnit.
fn at_level(row: Row, level: Level) -> Row {
    match (row.status, level) {
        (Status::Inconclusive, Level::Warn) => Row { status: Status::Warning, ..row },
        _ => row,
    }
}

/// The test that makes a gate inconclusive although no scenario or metric does. The summary has the same text.
fn unjudged_base() -> Section {
    let row = test(Verdict::Inconclusive, "the base", [], vec![UNJUDGED.to_owned()]);
    Section { is_collapsed: true, ..Section::of_tests("Comparison", &["verdict", "with"], [row]) }
}

/// A row of lost requests. A loss that passes is still worth a look.
fn loss_row(verdict: Verdict, load: &str, cells: [String; 3], details: Vec<String>) -> Row {
    test(if verdict == Verdict::Pass { Verdict::Warn } else { verdict }, load, cells, details)
}

/// The cells of such a row for the losses of several trials; `None` without any loss.
fn summed(tier: &str, base: &[f64], head: &[f64]) -> Option<[String; 3]> {
    let [base, head] = [base, head].map(|counts| counts.iter().sum::<f64>());
    (base + head > 0.0).then(|| [tier.to_owned(), base.to_string(), head.to_string()])
}

/// The rows of lost requests of one scenario.
fn exact_losses(of: &ExactResult) -> Vec<Row> {
    let mut rows = Vec::new();
    let changed = of.differences.iter().filter(|difference| !of.values.contains_key(&difference.name));
    let no_longer_lost = changed.filter(|_| !of.values.is_empty()).map(|difference| (&difference.name, &0.0));

    for (name, now) in of.values.iter().chain(no_longer_lost) {
        let Some(load) = losing_load(name) else { continue };
        let before = match of.differences.iter().find(|difference| difference.name == *name) {
            // Values that have no verdict were compared with nothing.
            _ if of.verdict == Verdict::Inconclusive => None,
            Some(difference) => difference.accepted,
            None => Some(*now),
        };
        let verdict = match before.unwrap_or(0.0) {
            0.0 if *now == 0.0 => continue,
            before if *now < before => Verdict::Improved,
            before if *now > before && of.verdict == Verdict::Regression => Verdict::Regression,
            _ => Verdict::Pass,
        };

        let cells = ["exact".to_owned(), before.map_or("-".to_owned(), |it| it.to_string()), now.to_string()];
        rows.push(loss_row(verdict, &format!("{} {load}", of.scenario), cells, Vec::new()));
    }
    rows
}

fn exact_row(of: &ExactResult) -> Row {
    let details = of.differences.iter().map(ToString::to_string).chain(of.notes.iter().cloned());
    test(of.verdict, &of.scenario, [of.values.len().to_string()], details.collect())
}

fn exact_values(of: &ExactResult) -> Section {
    let rows = of.values.iter().map(|(name, value)| Row::new([name.clone(), Figure(*value).to_string()]));
    let section = Section::new(&format!("Values of {}", of.scenario), &["figure", "value"], 1, rows);
    Section { is_collapsed: true, ..section }
}

/// How much worse a metric may become.
fn limit(metric: &Metric) -> String {
    let note = if metric.level == Level::Warn { " (warns)" } else { "" };
    format!("{}{note}", percent(metric.threshold))
}

/// The call paths, functions or system calls that have grown.
fn growth(of: &CountResult) -> Option<Section> {
    let row = |part: &Growth| {
        let CallPath { callers, function, callees } = CallPath::of(&part.name);
        let cells = [
            function.to_owned(),
            format!("+{}", figure(part.head - part.base)),
            figure(part.base),
            figure(part.head),
        ];
        let details =
            [callees.map(|path| format!("calls {path}")), callers.map(|path| format!("called by {path}"))];
        Row { details: details.into_iter().flatten().collect(), ..Row::new(cells) }
    };
    let title = format!("What has grown in {}", of.metric.name);
    let section = Section::new(&title, &["where", "grown by", "base", "head"], 1, of.growth.iter().map(row));
    (of.worse > 0.0 && !section.rows.is_empty()).then_some(section)
}

/// One line for the summary, if a count is beyond its limit.
fn greatest_growth(of: &CountResult) -> Option<Note> {
    let first = of.growth.first().filter(|_| matches!(of.verdict, Verdict::Regression | Verdict::Warn))?;
    let place = CallPath::of(&first.name).function;
    let text = format!("{} is {}, most of all in {place}", of.metric.name, change(of.worse));
    Some(Note::new(of.verdict.status(), text))
}

fn counts(of: &Counts) -> Section {
    let row = |of: &CountResult| {
        let varies = format!("{:.2} %", of.base_difference * 100.0);
        let cells = [figure(of.base[0]), figure(of.head[0]), change(of.worse), limit(&of.metric), varies];
        at_level(test(of.verdict, &of.metric.name, cells, of.notes.clone()), of.metric.level)
    };
    let columns = ["verdict", "metric", "base", "head", "worse by", "limit", "base varies by"];
    // A loss in the place of a count is in the section of lost requests.
    let rows = of.metrics.iter().filter(|result| losing_load(&result.metric.name).is_none()).map(row);
    let mut section = Section::of_tests("Instructions and system calls per message", &columns, rows);
    let unsupported =
        of.unsupported.iter().map(|why| Note::new(Status::Warning, format!("not counted: {why}")));
    section.notes = unsupported.collect();
    section
}

fn paired_section(of: &PairedComparison) -> Section {
    let row = |of: &PairedResult| {
        let share = |share: Option<f64>| share.map_or("?".to_owned(), change);
        let bounds = of.worse.map_or((None, None), |worse| (worse.lower, worse.upper));
        let cells = [
            named_figure(&of.metric.name, of.median(|series| &series.base)),
            named_figure(&of.metric.name, of.median(|series| &series.head)),
            share(of.worse.map(|worse| worse.estimate)),
            format!("{} to {}", share(bounds.0), share(bounds.1)),
            limit(&of.metric),
        ];
        at_level(test(of.verdict, &of.metric.name, cells, of.notes.clone()), of.metric.level)
    };
    let columns = ["verdict", "metric", "base", "head", "worse by", "interval", "limit"];
    // A loss that the tier has added has no ratio, and is in the section of lost requests.
    let is_added_loss =
        |of: &PairedResult| losing_load(&of.metric.name).is_some() && of.metric.threshold == 0.0;
    let has_loss = |of: &PairedResult| of.series.base.iter().chain(&of.series.head).any(|count| *count > 0.0);
    let rows = of.metrics.iter().filter(|of| !(is_added_loss(of) && has_loss(of))).map(row);
    let mut section = Section::of_tests("Both builds in turns", &columns, rows);

    let blocks = of.metrics.first().map_or(0, |result| result.series.base.len());
    let seconds: f64 = of.health.iter().map(|health| health.seconds).sum();
    let rounds = if of.second_round.is_some() { ", with a second round" } else { "" };
    let text = format!(
        "{blocks} blocks in {seconds:.0} s{rounds}. A verdict needs the whole interval on one side of the limit."
    );
    // A document of an earlier version may have only the medians.
    if blocks != 1 {
        section.notes.push(Note::new(Status::Neutral, text));
        section.charts =
            of.metrics.iter().filter(|result| result.worse.is_some()).map(blocks_chart).collect();
    }
    section
}

/// How much worse the head was than the base, block by block.
fn blocks_chart(of: &PairedResult) -> Chart {
    let point = |(block, (base, head)): (u32, (&f64, &f64))| {
        let worse = worse_by(*base, *head, of.metric.higher_is_better)? * 100.0;
        Some((f64::from(block), worse, format!("block {block}: {worse:+.1} %")))
    };
    let points: Vec<_> = (1..).zip(of.series.base.iter().zip(&of.series.head)).filter_map(point).collect();

    let limit = of.metric.threshold * 100.0;
    let most = round_end(points.iter().map(|(_, worse, _)| worse.abs()).chain([limit * 1.3]));
    let blocks = ("block", Scale::Linear(0.0, of.series.base.len() as f64 + 1.0));
    let worse = ("worse than the base, %", Scale::Linear(-most, most));
    let mut chart =
        Chart::new(&of.metric.name, blocks, worse, vec![Line::new("head", LineStyle::Dots, points)]);
    chart.markers.push(Marker {
        name: format!("limit {}", percent(of.metric.threshold)),
        at: limit,
        is_on_x: false,
    });
    chart
}
