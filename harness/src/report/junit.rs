//! Runs and explorations as JUnit tests, for build servers that show them.
//!
//! Each run is a test. In an exploration, each source is a test, which fails with its findings. Each situation is one too, and is skipped if it was never reached.
//! So is each check that was not fully judged, and each scenario that was left out.

use std::collections::BTreeMap;

use regatta_scenario::document::explore::{Exploration, Source};
use regatta_scenario::document::{Deselected, Outcome, WrongFile};
use regatta_text::xml::escaped;
use regatta_text::{name_text, plural};

use super::terminal::Reporter;
use crate::run::RunReport;

/// A test, and the element that says why it did not pass.
struct Case {
    name: String,
    problem: Option<Problem>,
}

struct Problem {
    /// `failure`, `error` or `skipped`.
    element: &'static str,
    message: String,
    details: String,
}

/// The runs of one command as JUnit XML.
pub(crate) fn of_runs(reports: &[RunReport], deselected: &[Deselected], wrong: &[WrongFile]) -> String {
    let runs = reports.iter().map(|report| {
        let problem = (report.outcome != Outcome::Pass).then(|| Problem {
            element: if report.outcome == Outcome::Fail { "failure" } else { "error" },
            message: report.failure().map_or(report.outcome.name(), |finding| &finding.what).to_owned(),
            details: Reporter::text(report),
        });
        Case {
            name: format!("{} in {}, seed {}", report.scenario.full_title(), report.world, report.seed),
            problem,
        }
    });
    let cases = Vec::from_iter(runs.chain(not_run(deselected, wrong)));
    whole(
        "regatta run",
        reports.iter().map(|report| report.duration.as_secs_f64()).sum(),
        &suite("run", &cases),
    )
}

/// An exploration as JUnit XML.
pub(crate) fn junit(exploration: &Exploration) -> String {
    let sources = exploration
        .sources
        .iter()
        .map(|source| Case { name: source.name.clone(), problem: problem(source, exploration) });
    let situations = exploration.situations.iter().map(|(name, runs)| Case {
        name: name.clone(),
        problem: (*runs == 0).then(|| skipped("never reached")),
    });

    let suites =
        suite(
            "explore",
            &sources.chain(not_run(&exploration.deselected, &exploration.wrong)).collect::<Vec<_>>(),
        ) + &suite("checks", &exploration.sources.iter().flat_map(unjudged_checks).collect::<Vec<_>>())
            + &suite("set aside", &exploration.sources.iter().flat_map(set_aside).collect::<Vec<_>>())
            + &suite("situations", &situations.collect::<Vec<_>>());
    let seconds = exploration.duration_ms as f64 / 1000.0;
    let name = format!("regatta explore --seeds {}..{}", exploration.first_seed, exploration.end_seed);
    whole(&name, seconds, &suites)
}

fn not_run(deselected: &[Deselected], wrong: &[WrongFile]) -> impl Iterator<Item = Case> {
    let wrong = wrong.iter().map(|wrong| Case {
        name: wrong.file.clone(),
        problem: Some(Problem {
            element: "error",
            message: "it has mistakes".to_owned(),
            details: wrong.mistakes.clone(),
        }),
    });
    wrong.chain(
        deselected.iter().map(|left| Case { name: left.name.clone(), problem: Some(skipped(&left.reason)) }),
    )
}

fn whole(name: &str, seconds: f64, suites: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"{name}\" time=\"{seconds}\">\n{suites}</testsuites>\n"
    )
}

fn unjudged_checks(source: &Source) -> impl Iterator<Item = Case> {
    let mut reasons: BTreeMap<(&str, u64), Vec<&str>> = BTreeMap::new();
    for check in &source.unjudged_checks {
        reasons.entry((&check.id, check.judged_runs)).or_default().push(&check.reason);
    }
    reasons.into_iter().map(|((id, judged_runs), reasons)| {
        let details = format!("judged in {judged_runs} of {}", plural(source.runs.total, "run"));
        Case {
            name: format!("{}: {id}", source.name),
            problem: Some(Problem { details, ..skipped(&reasons.join("; ")) }),
        }
    })
}

/// The known bugs and the tolerated steps of a source.
fn set_aside(source: &Source) -> impl Iterator<Item = Case> {
    let bugs = source
        .known
        .iter()
        .map(|bug| (&bug.signature, format!("known, in {}: {}", plural(bug.runs, "run"), bug.reason)));
    let steps = source.tolerated_steps.iter().map(|(step, counts)| (step, counts.to_string()));
    bugs.chain(steps)
        .map(|(name, why)| Case { name: format!("{}: {name}", source.name), problem: Some(skipped(&why)) })
}

fn problem(source: &Source, exploration: &Exploration) -> Option<Problem> {
    let Exploration { findings, limits, .. } = exploration;
    let runs = source.runs;
    if runs.failed == 0 {
        return match runs.total {
            0 if source.untested_faults.is_empty() => Some(skipped("not run")),
            total @ 1.. if total == runs.unjudged => {
                Some(Problem { element: "error", ..skipped("no run was judged") })
            }
            _ => {
                let limit = limits.iter().find(|limit| limit.sources.contains(&source.name));
                let untested = source
                    .untested_checks()
                    .next()
                    .map(|id| format!("`{id}` was judged in no run with faults"))
                    .or_else(|| source.untested_faults.first().cloned());
                let message = limit.map(|limit| limit.finding.message.clone()).or(untested)?;
                Some(Problem { element: "error", ..skipped(&message) })
            }
        };
    }

    let own: Vec<_> = findings.iter().filter(|found| found.sources.contains(&source.name)).collect();
    let is_error = own.iter().all(|found| found.finding.outcome != Outcome::Fail);
    let details = own.iter().map(|found| {
        let heading = format!("{}: {}", found.finding.what, found.finding.message);
        let lines = [Some(heading), found.finding.values.clone(), found.again.clone()];
        lines.into_iter().flatten().collect::<Vec<_>>().join("\n")
    });
    Some(Problem {
        element: if is_error { "error" } else { "failure" },
        message: format!(
            "{} in {} of {}",
            plural(own.len(), "finding"),
            runs.failed,
            plural(runs.total, "run")
        ),
        details: details.collect::<Vec<_>>().join("\n\n"),
    })
}

fn skipped(message: &str) -> Problem {
    Problem { element: "skipped", message: message.to_owned(), details: String::new() }
}

fn suite(title: &str, cases: &[Case]) -> String {
    if cases.is_empty() {
        return String::new();
    }
    let count =
        |element| cases.iter().flat_map(|case| &case.problem).filter(|it| it.element == element).count();
    let [failures, errors, skipped] = ["failure", "error", "skipped"].map(count);
    let counts = format!(
        "tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"{skipped}\"",
        cases.len()
    );

    let cases = cases.iter().map(|Case { name, problem }| {
        let content = problem.as_ref().map_or_else(String::new, |Problem { element, message, details }| {
            format!("<{element} message=\"{}\">{}</{element}>", escaped(message), escaped(details))
        });
        format!(
            "    <testcase name=\"{}\" classname=\"{title}\">{content}</testcase>\n",
            escaped(&name_text(name))
        )
    });
    format!("  <testsuite name=\"{title}\" {counts}>\n{}  </testsuite>\n", cases.collect::<String>())
}
