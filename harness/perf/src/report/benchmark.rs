//! The report of a benchmark: lost requests first; then latency, throughput and costs apart, each figure with its range.

use regatta_scenario::document::lost::LOST;
use regatta_scenario::document::{
    FigureInfo, Figures, P95_US, RequestTimes, SATURATION_RATE, Stall, Stretch, WRONG_BODIES, time_text,
};
use regatta_scenario::model::NodeFigure;
use regatta_scenario::{Words, World};
use regatta_text::plural;

use super::chart::TIME_AXIS;
use super::number::{change, figure, figure_or_dash, named_figure, short, time_or_dash};
use super::{Chart, Line, LineStyle, Marker, Note, Report, Row, Scale, Section, Span, Status};
use crate::bench::{Benchmark, Change, Comparison, LOST_SHARE, LoadResult, Moment, Rounds, Spread};

impl Benchmark {
    /// The report.
    #[must_use]
    pub fn report(&self) -> Report {
        let losses = self.losses();
        let mut summary = losses.loss_notes();
        for load in &self.loads {
            if let Some(wrong) = load.figures.get(WRONG_BODIES).filter(|wrong| wrong.max > 0.0) {
                summary.push(Note::new(
                    Status::Warning,
                    format!("{}: up to {} × a wrong body", load.title(), wrong.max),
                ));
            }
            for (kind, counts) in load.hindrances() {
                summary.push(Note::new(
                    Status::Warning,
                    format!("{}: up to {} × {kind}", load.title(), counts.max),
                ));
            }
        }
        summary.extend(self.comparison.iter().flat_map(not_compared));
        summary.extend(self.origin.warnings(&self.health.problems()));
        summary
            .extend(self.failures.iter().map(|why| Note::new(Status::Bad, format!("not measured: {why}"))));
        let sections =
            [losses, self.latency(), self.throughput(), self.requests(), self.usage(), self.costs()];
        let comparison = self.comparison.as_ref().map(|it| comparison(it, &self.loads));
        let sections = sections.into_iter().filter(|section| !section.rows.is_empty());
        let sections = sections.chain(comparison).chain([self.tests()]);
        let rounds = plural(self.rounds, "round");
        let health = format!(
            "{:.0} % busy, {:.1} % withheld by the host, {} datagrams dropped by the kernel",
            self.health.busy * 100.0,
            self.health.steal * 100.0,
            self.health.udp_receive_errors
        );
        Report {
            title: format!("Benchmark {}", self.name),
            verdict: self
                .comparison
                .as_ref()
                .filter(|it| it.loses_more())
                .map(|_| (Status::Bad, "regression")),
            subtitle: vec![
                format!("revision {}", self.origin.revision),
                format!("{rounds} in {:.0} s", self.health.seconds),
                self.origin.machine.to_string(),
            ],
            summary,
            sections: sections.collect(),
            details: self.origin.details([("Seed", self.seed.to_string()), ("Machine state", health)]),
        }
    }

    /// A test for each load that has lost requests, now or in the stored run.
    fn losses(&self) -> Section {
        let share = |share: f64| format!("{} %", figure(share * 100.0));
        let rows = self.loads.iter().filter_map(|load| {
            let title = load.title();
            let mut changes = self.comparison.iter().flat_map(|comparison| &comparison.changes);
            let change = changes.find(|change| change.load == title && change.figure == LOST_SHARE);
            let now = load.lost_share();

            let (word, status) = match change.map(|change| change.rounds) {
                Some(Rounds::Worse) => ("regression", Status::Bad),
                Some(Rounds::Better) => ("improved", Status::Good),
                None if now.max == 0.0 => return None,
                _ => ("lost", Status::Warning),
            };
            let before = change.map_or("-".to_owned(), |change| share(change.before.max));
            let errors = load.figures.get("errors").map_or(0.0, |errors| errors.max);
            let cells = [word.to_owned(), title, before, share(now.max), errors.to_string()];
            let kinds = load.failures().map(|(kind, counts)| format!("up to {} × {kind}", counts.max));
            Some(Row { status, details: kinds.collect(), ..Row::new(cells) })
        });
        let columns = ["verdict", "load", "before", "now", "lost"];
        Section::of_tests("Lost requests, in the worst round", &columns, rows)
    }

    /// A test for each load, and one for each run without figures. A baseline with nothing to compare is one too.
    fn tests(&self) -> Section {
        let measured = self.loads.iter().map(|load| {
            let figures = FigureInfo::all()
                .filter_map(|of| Some(format!("{}: {}", of.name, figure(load.median(of.name)?))));
            let cells = ["measured".to_owned(), load.title(), load.rounds.to_string()];
            Row { details: figures.collect(), ..Row::new(cells) }
        });
        let failed = self.failures.iter().map(|why| {
            let cells = ["not measured".to_owned(), why.clone(), "0".to_owned()];
            Row { status: Status::Inconclusive, ..Row::new(cells) }
        });
        let unmatched = self.comparison.iter().flat_map(|comparison| {
            let status = if comparison.changes.is_empty() { Status::Inconclusive } else { Status::Warning };
            let cells = |what: &String| ["not compared".to_owned(), what.clone(), "0".to_owned()];
            comparison.left_out().map(move |what| Row { status, ..Row::new(cells(what)) })
        });

        let rows = measured.chain(failed).chain(unmatched);
        let section = Section::of_tests("Loads", &["result", "load", "rounds"], rows);
        Section { is_collapsed: true, ..section }
    }

    fn loads(&self, is_latency: bool) -> impl Iterator<Item = &LoadResult> {
        self.loads.iter().filter(move |load| load.is_latency == is_latency)
    }

    /// A note for each load of a section whose percentiles hide a stall, and one that says what to do.
    fn stalls(&self, is_latency: bool) -> Vec<Note> {
        let stalls = self.loads(is_latency).filter_map(|load| {
            Some(Note::new(Status::Warning, format!("stall in {}: {}", load.title(), load.stall()?)))
        });

        let mut notes: Vec<Note> = stalls.collect();
        if !notes.is_empty() {
            notes.push(Note::new(Status::Neutral, Stall::ADVICE));
        }
        notes
    }

    fn requests(&self) -> Section {
        let row = |load: &LoadResult, request: &str| {
            let cells = RequestTimes::FIGURES.map(|name| {
                match load.median(&RequestTimes::figure_name(request, name)) {
                    Some(us) if name.ends_with("_us") => time_text(us),
                    count => count.map_or("-".to_owned(), |count| format!("{count:.0}")),
                }
            });
            Row::new([load.title(), request.to_owned()].into_iter().chain(cells))
        };
        let rows =
            self.loads.iter().flat_map(|load| load.named_requests().map(move |request| row(load, request)));
        let columns = ["load", "request", "answered", "lost", "p50", "p90", "p95", "p99", "max"];
        Section::new("Named requests, as the median of the rounds", &columns, 2, rows)
    }

    fn latency(&self) -> Section {
        let rows = self.loads(true).filter_map(|load| {
            let times = load.times?;
            let us = [
                Some(times.p50_us),
                Some(times.p90_us),
                load.p95_us(),
                Some(times.p99_us),
                Some(times.p999_us),
                Some(times.max_us),
            ]
            .map(|us| us.map_or("-".to_owned(), time_text));
            let rounds = range(load.figures.get("p50_us"), time_text);
            let counts = [times.count.to_string(), rounds];
            Some(Row::new([load.title(), how(load)].into_iter().chain(us).chain(counts)))
        });
        let columns =
            ["load", "how", "p50", "p90", "p95", "p99", "p99.9", "max", "count", "p50 of each round"];
        let mut section = Section::new("Latency", &columns, 2, rows);
        section.notes = self.stalls(true);
        section.charts.extend(self.distribution());
        let over_time = self.loads(true).filter(|load| load.over_time.len() > 1);
        section.charts.extend(over_time.map(over_time_chart));
        section
    }

    fn throughput(&self) -> Section {
        let rows = self.loads(false).filter_map(|load| {
            let rate = load.figures.get("rate")?;
            let margin = load.margin("rate").map(|margin| format!(" ± {:.1} %", margin * 100.0));
            let normalized = load.median("normalized_rate").zip(load.median("normalized_rate_margin"));
            let normalized = normalized
                .map_or("-".to_owned(), |(rate, margin)| format!("{rate:.3} ± {:.1} %", margin * 100.0));
            Some(Row::new([
                load.title(),
                how(load),
                figure(rate.median) + &margin.unwrap_or_default(),
                range(Some(rate), figure),
                figure_or_dash(load.median(SATURATION_RATE)),
                normalized,
                time_or_dash(load.median("p50_us")),
                time_or_dash(load.median(P95_US)),
                time_or_dash(load.median("p99_us")),
            ]))
        });
        let columns =
            ["load", "how", "rate", "of each round", "saturation", "normalized", "p50", "p95", "p99"];
        let mut section = Section::new("Throughput, messages or round trips a second", &columns, 2, rows);
        section.notes = self.stalls(false);
        section.notes.extend(self.loads(false).filter_map(|load| {
            let knee = load.steps.get(load.knee?)?;
            let text = format!(
                "{} has its knee at {}/s, with a p99 of {}",
                load.title(),
                figure(knee.rate),
                time_or_dash(knee.p99_us)
            );
            Some(Note::new(Status::Neutral, text))
        }));
        section.charts.extend(self.loads(false).filter(|load| load.steps.len() > 1).map(steps_chart));
        let has_faults = |load: &&LoadResult| load.over_time.len() > 1 && !load.faults.is_empty();
        section.charts.extend(self.loads(false).filter(has_faults).map(over_time_chart));
        section
    }

    fn usage(&self) -> Section {
        let rows = self.loads.iter().flat_map(|load| {
            load.usage().map(move |(node, cores, memory_kib)| {
                let mebibytes = figure_or_dash(Some(memory_kib.median / 1024.0).filter(|it| *it > 0.0));
                let per_request =
                    time_or_dash(load.median(&format!("{node}.{}", NodeFigure::ProcessorTime.name())));
                Row::new([
                    load.title(),
                    node.to_owned(),
                    figure(cores.median),
                    range(Some(cores), figure),
                    per_request,
                    mebibytes,
                ])
            })
        });
        let columns = ["load", "node", "cores", "of each round", "for a request", "memory, MiB"];
        Section::new("Nodes under load", &columns, 2, rows)
    }

    fn costs(&self) -> Section {
        // Figures that no load has, such as bytes where the socket does not count them, have no column.
        let is_measured = |name: &str| self.loads.iter().any(|load| load.figures.contains_key(name));
        let costs: Vec<_> =
            FigureInfo::all().filter(|figure| figure.is_cost() && is_measured(figure.name)).collect();
        let loads =
            self.loads.iter().filter(|load| costs.iter().any(|cost| load.figures.contains_key(cost.name)));
        let rows = loads.map(|load| {
            let process = if is_of_sender(load, "rss_peak_mib") { "the sender" } else { "all nodes" };
            let cells = costs
                .iter()
                .map(|cost| load.median(cost.name).map_or("-".to_owned(), |it| named_figure(cost.name, it)));
            Row::new([load.title(), process.to_owned()].into_iter().chain(cells))
        });
        let columns: Vec<&str> =
            ["load", "OS process of"].into_iter().chain(costs.iter().copied().map(title)).collect();
        Section::new("Cost of a one-way message", &columns, 2, rows)
    }

    /// The distributions of all response times, and those of the stored run.
    fn distribution(&self) -> Option<Chart> {
        let now = self
            .loads(true)
            .map(|load| (format!("{} ({})", load.title(), how(load)), &load.distribution, false));
        let before = self.comparison.iter().flat_map(|comparison| {
            self.loads(true).filter_map(move |load| {
                let name = format!("{} in {}", load.title(), comparison.baseline);
                Some((name, comparison.distributions.get(&load.title())?, true))
            })
        });
        let drawn = now.chain(before).filter(|(_, distribution, _)| !distribution.is_empty());
        let line = |(name, distribution, is_muted): (String, &Vec<(f64, f64)>, bool)| {
            let points = distribution.iter().map(|(quantile, us)| (*quantile, *us, String::new())).collect();
            Line { name, style: LineStyle::Solid, is_muted, points }
        };
        let lines: Vec<Line> = drawn.map(line).collect();
        let last = lines.iter().filter_map(|line| line.points.last()).map(|(quantile, ..)| *quantile);
        let nines = last.map(|quantile| -(1.0 - quantile).log10()).reduce(f64::max)?.ceil().max(1.0);
        let times = Scale::log(lines.iter().flat_map(|line| line.points.iter().map(|(_, us, _)| *us)));
        let quantiles = ("share of the requests that took at most this long", Scale::Nines(nines));
        let mut chart = Chart::new("Response times", quantiles, (TIME_AXIS, times), lines);
        chart.note = "All rounds together. Each step to the right is ten times rarer.".to_owned();
        if self.loads(true).any(|load| load.lost_share().max > 0.0) {
            chart.note.push_str(" A line ends where the lost requests begin.");
        }
        Some(chart)
    }
}

/// How a load sends: `closed, 1 in flight`.
fn how(load: &LoadResult) -> String {
    let of = |name: &str| load.median(name).unwrap_or(0.0);
    let model = match load.model.as_str() {
        "open" => format!("open, {}/s", figure(of("offered_rate"))),
        "ramp" => format!("ramp, {}/s on average", figure(of("offered_rate"))),
        model @ ("closed" | "search") if of("in_flight") > 0.0 => {
            format!("{model}, {} in flight", of("in_flight"))
        }
        model => model.to_owned(),
    };

    if load.world == World::Sim.to_string() { format!("{model}, virtual time") } else { model }
}

/// Whether a figure of a load describes only the OS process that sends.
fn is_of_sender(load: &LoadResult, figure: &str) -> bool {
    World::from_name(&load.world).is_some_and(|world| world.limits_to_sender(figure))
}

/// The name of a figure in a table, in which each time has its own unit.
fn title(figure: &FigureInfo) -> &'static str {
    figure.title.trim_end_matches(", µs")
}

fn range(spread: Option<&Spread>, shown: fn(f64) -> String) -> String {
    spread.map_or("-".to_owned(), |spread| format!("{} to {}", shown(spread.min), shown(spread.max)))
}

fn over_time_chart(load: &LoadResult) -> Chart {
    let end = load.over_time.last().map_or(0.1, |moment| moment.at_s.max(0.1));
    let line = |name: &str, of: fn(&Moment) -> f64| {
        let points = load.over_time.iter().map(|moment| (moment.at_s, of(moment), String::new())).collect();
        Line::new(name, LineStyle::Solid, points)
    };
    let lines = vec![
        line("p50", |moment| moment.times.p50_us),
        line("p99", |moment| moment.times.p99_us),
        line("max", |moment| moment.times.max_us).muted(),
    ];
    let times = load.over_time.iter().flat_map(|moment| [moment.times.p50_us, moment.times.max_us]);
    let times = (TIME_AXIS, Scale::log(times));
    let title = format!("{} over time", load.title());
    let mut chart = Chart::new(title, ("seconds", Scale::Linear(0.0, end)), times, lines);
    chart.spans = fault_spans(load, end);
    chart.explain_lost();
    chart
}

/// The faults of a load on an axis that ends at this second.
pub(super) fn fault_spans(load: &LoadResult, end: f64) -> Vec<Span> {
    let span = |fault: &Stretch| Span {
        name: fault.name.clone(),
        from: fault.begun_s.max(0.0),
        to: fault.ended_s.unwrap_or(end).min(end),
    };
    load.faults.iter().map(span).collect()
}

/// Response times by rate.
fn steps_chart(load: &LoadResult) -> Chart {
    let mut steps: Vec<&Figures> = load.steps.iter().filter(|step| step.rate > 0.0).collect();
    // In the order of what was offered: beyond saturation the rate falls again.
    steps.sort_by(|a, b| a.in_flight.cmp(&b.in_flight).then(a.offered_rate.total_cmp(&b.offered_rate)));
    // The trials of a search over rates are many at almost the same rate.
    let is_search = load.model == "search" && steps.iter().all(|step| step.in_flight == 0);
    let describe = |step: &Figures| {
        let offered = match step.in_flight {
            0 => format!("{}/s offered", figure(step.offered_rate)),
            in_flight => format!("{in_flight} in flight"),
        };
        let rate = figure(step.rate);
        let [p50, p99] = [step.p50_us, step.p99_us].map(time_or_dash);
        format!("{offered}: {rate}/s, p50 {p50}, p99 {p99}, {} errors", step.errors)
    };
    let line = |name: &str, of: fn(&Figures) -> Option<f64>| {
        let points = steps.iter().filter_map(|step| Some((step.rate, of(step)?, describe(step)))).collect();
        Line::new(name, if is_search { LineStyle::Dots } else { LineStyle::Dotted }, points)
    };
    let lines = vec![line("p50", |step| step.p50_us), line("p99", |step| step.p99_us)];
    let saturation = load.median(SATURATION_RATE);
    let rates = ("replies a second", Scale::from_zero(steps.iter().map(|step| step.rate).chain(saturation)));
    let times = (TIME_AXIS, Scale::log(steps.iter().flat_map(|step| [step.p50_us, step.p99_us]).flatten()));
    let mut chart = Chart::new(format!("{} ({})", load.title(), how(load)), rates, times, lines);
    if let Some(knee) = load.knee.and_then(|index| load.steps.get(index)) {
        let name = format!("knee, {}/s", short(knee.rate));
        chart.markers.push(Marker { name, at: knee.rate, is_on_x: true });
        chart.note = "At the knee, the ratio of throughput to response time is highest.".to_owned();
    } else if is_search {
        chart.note = "Each point is one load of the search.".to_owned();
        let marker = |at| Marker { name: format!("saturation, {}/s", short(at)), at, is_on_x: true };
        chart.markers.extend(saturation.map(marker));
    }
    chart.explain_lost();
    chart
}

/// A note for each load and figure that only one of two runs has, and for each load that differs.
fn not_compared(of: &Comparison) -> impl Iterator<Item = Note> {
    let nothing = of
        .changes
        .is_empty()
        .then(|| format!("nothing was compared: {} has none of these loads", of.baseline));
    let each =
        of.left_out().map(|what| format!("not compared: {what}")).chain(of.differences().map(str::to_owned));
    let each = each.map(|text| Note::new(Status::Warning, text));
    nothing.map(|text| Note::new(Status::Inconclusive, text)).into_iter().chain(each)
}

fn comparison(of: &Comparison, loads: &[LoadResult]) -> Section {
    let row = |of: &Change| {
        let has_interval =
            loads.iter().any(|load| load.title() == of.load && load.margin(&of.figure).is_some());
        let (rounds, status) = match of.rounds {
            Rounds::Overlap if has_interval => ("inconclusive", Status::Neutral),
            Rounds::Overlap => ("rounds overlap", Status::Neutral),
            Rounds::Worse => ("all rounds worse", Status::Bad),
            Rounds::Better => ("all rounds better", Status::Good),
            Rounds::Few => ("too few rounds", Status::Neutral),
        };
        let title = FigureInfo::all()
            .find(|figure| figure.name == of.figure)
            .map_or(&*of.figure, |figure| title(figure));
        let is_of_sender = loads.iter().any(|load| load.title() == of.load && is_of_sender(load, &of.figure));
        let title = if is_of_sender { format!("sender's {title}") } else { title.to_owned() };
        let [before, now] = [of.before.median, of.now.median].map(|value| named_figure(&of.figure, value));
        let has_ratio = of.before.median != LOST && of.now.median != LOST;
        let worse = if has_ratio { change(of.worse) } else { "-".to_owned() };
        let cells = [rounds.to_owned(), of.load.clone(), title, before, now, worse];
        Row { status, ..Row::new(cells) }
    };
    let title = format!("Compared with {} ({})", of.baseline, of.revision);
    let columns = ["rounds", "load", "figure", "before", "now", "worse by"];
    // The loss has a section of its own.
    let changes = of.changes.iter().filter(|change| change.figure != LOST_SHARE);
    let mut section = Section::new(&title, &columns, 3, changes.map(row));
    let why = "The runs are from different times, when the machine may have been faster or slower. \
               `regatta gate --base REV` lets two builds take turns.";
    section.notes.push(Note::new(Status::Neutral, why));
    section
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::Percentiles;

    use super::*;
    use crate::results::{Document, Origin};
    use crate::trial::Health;

    fn load(name: &str, model: &str, in_flight: f64) -> LoadResult {
        let spread = |value: f64| Spread { median: value, min: value * 0.9, max: value * 1.1 };
        let exactly = |value: f64| Spread { median: value, min: value, max: value };
        LoadResult {
            scenario: format!("load/{name}"),
            load: name.to_owned(),
            model: model.to_owned(),
            is_latency: model == "closed",
            rounds: 3,
            figures: [
                ("in_flight".to_owned(), exactly(in_flight)),
                ("rate".to_owned(), spread(120_000.0)),
                ("p50_us".to_owned(), spread(30.0)),
            ]
            .into(),
            times: Some(Percentiles { count: 10, p50_us: 30.0, ..Percentiles::default() }),
            ..LoadResult::default()
        }
    }

    fn benchmark(loads: Vec<LoadResult>) -> Benchmark {
        Benchmark {
            schema: Benchmark::SCHEMA.to_owned(),
            name: "run".to_owned(),
            origin: Origin::now(),
            health: Health::default(),
            rounds: 3,
            seed: 1,
            loads,
            failures: vec!["load/x in round 2: late".to_owned()],
            comparison: None,
        }
    }

    #[test]
    fn latency_and_throughput_are_never_in_one_table() {
        let report =
            benchmark(vec![load("latency", "closed", 1.0), load("saturation", "search", 256.0)]).report();
        let names = |index: usize| {
            let rows = &report.sections[index].rows;
            rows.iter().map(|row| row.cells[0].clone()).collect::<Vec<_>>()
        };
        assert_eq!(
            (names(0), names(1)),
            (vec!["load/latency".to_owned()], vec!["load/saturation".to_owned()])
        );
        let text = report.text(false);
        assert!(text.contains("27.0 µs to 33.0 µs") && text.contains("not measured: load/x"), "{text}");
        assert!(report.markdown().contains("| load/saturation | search, 256 in flight | 120.0 k |"));
    }

    #[test]
    fn every_format_points_out_the_stall_of_a_closed_load() {
        let times = Percentiles {
            count: 10_000,
            mean_us: 46.0,
            p99_us: 65.0,
            max_us: 64_000.0,
            ..Percentiles::default()
        };
        let stalled =
            |name, model, in_flight| LoadResult { times: Some(times), ..load(name, model, in_flight) };
        let loads = vec![
            stalled("beside", "closed", 1.0),
            stalled("saturation", "search", 64.0),
            stalled("rates", "search", 0.0),
            load("steady", "closed", 1.0),
        ];

        let report = benchmark(loads).report();
        for text in [report.text(false), report.markdown(), report.html()] {
            assert!(
                text.contains("stall in load/beside: 1 of 10000 responses took 14 % of the time"),
                "{text}"
            );
            assert!(text.contains("stall in load/saturation: ") && text.contains("hide a stall"), "{text}");
            assert_eq!(text.matches("stall in ").count(), 2, "{text}");
        }
    }

    #[test]
    fn a_load_is_a_test_and_a_run_without_figures_an_error() {
        let xml = benchmark(vec![load("latency", "closed", 1.0)]).report().junit();
        assert!(xml.contains(r#"tests="2" failures="0" errors="1""#), "{xml}");
        assert!(xml.contains(r#"name="load/latency""#) && xml.contains("p50_us: 30.00"), "{xml}");
    }

    #[test]
    fn a_baseline_without_a_common_load_is_not_left_out_silently() {
        let mut now = benchmark(vec![load("latency", "closed", 1.0)]);
        now.compare(&benchmark(vec![load("flood", "flood", 0.0)]));
        let text = now.report().text(false);
        assert!(text.contains("not compared: load/latency (not in run)"), "{text}");
    }

    #[test]
    fn a_short_name_of_an_earlier_release_matches_only_if_it_is_unambiguous() {
        let compared = |folders: &[&str]| {
            let below = |folder| LoadResult {
                scenario: format!("{folder}/load/latency"),
                ..load("latency", "closed", 1.0)
            };
            let mut now = benchmark(folders.iter().map(below).collect());
            now.origin.program = "0badcafe".to_owned();
            now.compare(&benchmark(vec![load("latency", "closed", 1.0)]));
            let comparison = now.comparison.expect("compared");
            (comparison.changes.len(), comparison.unmatched.len())
        };
        assert_eq!(compared(&["scenarios"]), (2, 0));
        assert_eq!(compared(&["a", "b"]), (0, 3));
    }

    #[test]
    fn the_normalized_rate_of_a_search_over_rates_comes_with_its_margin() {
        let exactly = |value: f64| Spread { median: value, min: value, max: value };
        let (mut search, flood) = (load("search", "search", 0.0), load("flood", "flood", 0.0));
        search.figures.insert("normalized_rate".to_owned(), exactly(0.4826));
        search.figures.insert("normalized_rate_margin".to_owned(), exactly(0.046));
        let section = benchmark(vec![search, flood]).throughput();
        let cells: Vec<&str> = section.rows.iter().map(|row| row.cells[5].as_str()).collect();
        assert_eq!((section.columns[5].as_str(), &cells[..]), ("normalized", &["0.483 ± 4.6 %", "-"][..]));
    }

    #[test]
    fn a_search_of_an_earlier_release_is_named_as_that() {
        let mut search = load("search", "search", 0.0);
        let before = benchmark(vec![search.clone()]);
        search.figures.insert(SATURATION_RATE.to_owned(), search.figures["rate"]);

        let mut now = benchmark(vec![search]);
        now.compare(&before);
        assert!(
            now.report()
                .text(false)
                .contains("load/search was measured in run by the method of an earlier release")
        );
    }

    #[test]
    fn two_searches_differ_only_if_their_intervals_are_apart() {
        let searched = |rate| {
            let figures = [("rate", rate), ("rate_margin", 0.1)]
                .map(|(name, value)| (name.to_owned(), Spread { median: value, min: value, max: value }));
            let search = LoadResult { figures: figures.into(), ..load("search", "search", 0.0) };
            Benchmark { failures: Vec::new(), ..benchmark(vec![search]) }
        };
        for (before, verdict) in
            [(590e3, "inconclusive"), (620e3, "all rounds worse"), (400e3, "all rounds better")]
        {
            let mut now = searched(500e3);
            now.compare(&searched(before));
            let text = now.report().text(false);
            assert!(text.contains("500.0 k ± 10.0 %") && text.contains(verdict), "{text}");
            assert_eq!(now.exit_code(), 0);
        }
    }
}
