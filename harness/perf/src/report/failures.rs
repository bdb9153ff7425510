//! The answers and the lost requests of a load over time. They come from its interval log, which a stored benchmark keeps apart.

use regatta_scenario::document::{Figures, Interval};

use super::benchmark::fault_spans;
use super::{Chart, Line, LineStyle, Report, Scale, Section};
use crate::bench::{LoadResult, Measurement};

impl Measurement {
    /// The report of the benchmark, with a chart for each load that has met a fault or has lost requests.
    #[must_use]
    pub fn report(&self) -> Report {
        let mut report = self.benchmark.report();
        let loads = self.benchmark.loads.iter();
        let eventful = loads.filter(|load| !load.faults.is_empty() || load.lost_share().max > 0.0);
        let charts: Vec<_> = eventful.filter_map(|load| chart(load, self.worst_round(load)?)).collect();

        if !charts.is_empty() {
            let title = "Answers and failures over time".to_owned();
            let place = report.sections.iter().position(|section| !section.charts.is_empty());
            let place = place.map_or(0, |index| index + 1);
            report.sections.insert(place, Section { title, charts, ..Section::default() });
        }
        report
    }

    fn worst_round(&self, load: &LoadResult) -> Option<&Figures> {
        let runs = self.runs.iter().map(|(_, run)| run);
        let rounds = runs
            .filter(|run| (&run.name, &run.cell, &run.world) == (&load.scenario, &load.cell, &load.world));
        rounds.filter_map(|run| run.figures.get(&load.load)).max_by_key(|figures| figures.errors)
    }
}

fn chart(load: &LoadResult, round: &Figures) -> Option<Chart> {
    let (mut answered, mut lost, mut end) = (Vec::new(), Vec::new(), 0.0);
    for Interval { begun, length, times } in round.breakdown.intervals().flatten() {
        let point = |count: u64| {
            ((begun + length / 2).as_secs_f64(), count as f64 / length.as_secs_f64(), String::new())
        };
        answered.push(point(times.len()));
        lost.push(point(round.breakdown.lost.get(&begun).copied().unwrap_or(0)));
        end = (begun + length).as_secs_f64();
    }
    if answered.len() <= 1 {
        return None;
    }

    let lines =
        vec![Line::new("answered", LineStyle::Solid, answered), Line::new("lost", LineStyle::Solid, lost)];
    let rates = Scale::from_zero(lines.iter().flat_map(|line| &line.points).map(|(_, rate, _)| *rate));
    let mut chart =
        Chart::new(load.title(), ("seconds", Scale::Linear(0.0, end)), ("requests a second", rates), lines);
    chart.note = "The round that has lost most. A lost request counts when it began.".to_owned();
    chart.spans = fault_spans(load, end);
    Some(chart)
}
