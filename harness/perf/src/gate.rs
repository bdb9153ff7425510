//! The gate: decides whether this build may replace another one.
//!
//! The command exits with 64 if there is nothing to compare or a suite does not build, and with the
//! [code of the cause](Error::exit_code) if `counts` or `paired` cannot measure, for example with 1 if the head fails
//! the scenario in every run. A load without figures counts as an invalid run, even if its scenario tolerates that.
//!
//! The result is inconclusive if the base cannot run the scenario of `counts`, if valgrind or strace is missing, or if
//! no metric could be compared with the base. A metric with `level = "warn"` that cannot be counted for the base does
//! not fail the gate by itself.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use regatta_scenario::model::{Gate, GateRule, Level};
use regatta_scenario::{self as scenario, Scenario, Vocabulary};
use regatta_suite::{Suite, no_suite, text_at};
use regatta_text::name_text;
use serde::{Deserialize, Serialize};

use crate::error::{Error, TrialError};
use crate::profile::Profile;
use crate::results::{self, Document, MANIFEST, Origin, write_lines, write_text};
use crate::self_test::SelfTest;
use crate::tiers::counts::{self, Counts};
use crate::tiers::exact::{self, ExactResult};
use crate::tiers::method::{COUNTS, Method, PAIRED, TimeLimit};
use crate::tiers::paired::{self, Extent, PairedComparison};
use crate::tiers::sides::{self, Sides};
use crate::tiers::{Verdict, check_no_url, losing_load};

/// The result of a gate.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GateResult {
    /// The version of this document.
    pub schema: String,
    /// The verdict over all tiers.
    pub verdict: Verdict,
    /// Where the figures come from. Its revision is the head.
    pub origin: Origin,
    /// The revision that this build is compared with, as given.
    pub base: Option<String>,
    /// Its commit, if it was built.
    pub base_commit: Option<String>,
    /// The seed of the tier `paired`.
    pub seed: u64,
    /// Tier `exact`: each scenario.
    pub exact: Vec<ExactResult>,
    /// Tier `counts`, if it ran.
    pub counts: Option<Counts>,
    /// Tier `paired`, if it ran.
    pub paired: Option<PairedComparison>,
    /// The latest self-test on a machine like this one.
    pub self_test: Option<SelfTest>,
}

impl Document for GateResult {
    const SCHEMA: &'static str = "regatta.gate/5";
}

/// What to compare.
#[derive(Debug, Clone, Args)]
pub struct Plan {
    /// Scenarios with exact values: files, and folders to search for *.toml.
    #[arg(value_name = "PATH", default_value = "scenarios")]
    pub paths: Vec<PathBuf>,
    /// Build and compare with this revision.
    #[arg(long, value_name = "REV")]
    pub base: Option<String>,
    /// Run only these tiers; counts and paired need a base.
    #[arg(long, value_name = "TIER,…", value_delimiter = ',')]
    pub tiers: Vec<Tier>,
    /// How two builds are compared.
    #[command(flatten)]
    pub method: Method,
}

/// A tier of the gate. See [`crate::tiers`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[expect(missing_docs, reason = "the help text of the gate describes each tier")]
pub enum Tier {
    Exact,
    Counts,
    Paired,
}

impl Plan {
    /// Whether a tier runs. Without `--tiers`, one that compares two builds runs if it has a scenario.
    #[must_use]
    pub fn runs(&self, tier: Tier) -> bool {
        let has_scenario = |given: &Option<PathBuf>, file: &Path| given.is_some() || file.is_file();
        let Method { counts, paired, .. } = &self.method;
        match tier {
            _ if !self.tiers.is_empty() => self.tiers.contains(&tier),
            Tier::Exact => true,
            Tier::Counts => self.base.is_some() && has_scenario(counts, self.method.counts()),
            Tier::Paired => self.base.is_some() && has_scenario(paired, self.method.paired()),
        }
    }

    /// Whether the only comparison of two builds is that of a scenario whose processes are all programs.
    #[must_use]
    pub fn compares_only_programs(&self, vocabulary: &Vocabulary) -> bool {
        let has_only_programs = |cell: &Scenario| cell.programs().count() == cell.processes.len();
        let cells = scenario::load(self.method.paired(), vocabulary);
        !self.runs(Tier::Counts) && cells.is_ok_and(|cells| cells.iter().all(has_only_programs))
    }

    /// The tiers that compare two builds, each with its scenario.
    fn comparisons(&self) -> [(Tier, &Path); 2] {
        [(Tier::Counts, self.method.counts()), (Tier::Paired, self.method.paired())]
    }

    /// A note for each metric that the base gates in the scenario of a tier that runs, and this build does not.
    #[must_use]
    pub fn dropped_gates(&self, vocabulary: &Vocabulary) -> Vec<String> {
        let metrics = |cells: Vec<Scenario>| -> Vec<String> {
            let gates = cells.iter().flat_map(|cell| &cell.gates).filter(|gate| gate.rule != GateRule::Exact);
            gates.map(|Gate { load, figure, .. }| format!("{load}.{figure}")).collect()
        };

        let mut notes = Vec::new();
        for (_, file) in self.comparisons().into_iter().filter(|(tier, _)| self.runs(*tier)) {
            let text = self.base.as_ref().and_then(|base| text_at(base, file));
            let before = text.and_then(|text| scenario::load_stored(file, &text, vocabulary).ok());
            // The tier itself reports a file that is wrong.
            let (Some(before), Ok(now)) = (before, scenario::load(file, vocabulary)) else { continue };

            let now = metrics(now);
            for metric in metrics(before.cells).into_iter().filter(|metric| !now.contains(metric)) {
                let (metric, file) = (name_text(metric), name_text(file));
                notes.push(format!("`{metric}` is not compared: only the base has its gate in {file}"));
            }
        }
        notes
    }

    /// A scenario with a paired gate that can block, and that no tier reads. The tier `exact` reports a file that is wrong.
    fn unreached_gate(&self, vocabulary: &Vocabulary) -> Option<PathBuf> {
        let is_compared = |file: &Path| {
            self.comparisons().iter().any(|(_, it)| it.canonicalize().ok() == file.canonicalize().ok())
        };
        let blocks = |gate: &Gate| gate.rule != GateRule::Exact && gate.level == Level::Block;
        let has_gate = |file: &Path| {
            let cells = scenario::load(file, vocabulary).unwrap_or_default();
            cells.iter().flat_map(|cell| &cell.gates).any(blocks)
        };
        scenario::discover(&self.paths).ok()?.into_iter().find(|file| !is_compared(file) && has_gate(file))
    }

    /// Refuses a plan that would leave out a comparison that it asks for, or that its base makes.
    fn check(&self, vocabulary: &Vocabulary) -> Result<(), Error> {
        if let Some(base) = self.base.as_ref().filter(|_| self.tiers.is_empty()) {
            for (tier, file) in self.comparisons() {
                if !self.runs(tier) && text_at(base, file).is_some() {
                    let file = name_text(file);
                    return Err(format!(
                        "the base has {file}, and this build has not, so a tier would be left out; restore the \
                         file, or name the other tiers with --tiers"
                    )
                    .into());
                }
            }
        }

        let compares_builds = self.runs(Tier::Counts) || self.runs(Tier::Paired);
        let names_scenario = self.method.counts.is_some() || self.method.paired.is_some();
        let takes_defaults = self.base.is_some() && self.tiers.is_empty() && !names_scenario;
        if takes_defaults && let Some(file) = self.unreached_gate(vocabulary) {
            let file = name_text(&file);
            return Err(format!(
                "{file} has a paired gate that would not be compared; compare it with --paired {file}, or leave it \
                 out with --tiers"
            )
            .into());
        }

        let why = match self.base {
            None if compares_builds || (names_scenario && self.tiers.is_empty()) => {
                "the tiers `counts` and `paired` compare two builds; name the other one with --base REV"
                    .to_owned()
            }
            Some(_) if !compares_builds && self.tiers.is_empty() => {
                format!("a base is compared by paired gates, and there is neither {COUNTS} nor {PAIRED}")
            }
            _ => return Ok(()),
        };
        Err(why.into())
    }
}

/// Runs the tiers of the plan, the most reliable first. `results` has the accepted values.
///
/// # Errors
/// A scenario is wrong, the base does not build, or a build cannot run the scenario.
pub fn run(
    suite: &Suite,
    results: &Path,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<GateResult, Error> {
    run_with_profile(suite, results, plan, progress).map(|(gate, _)| gate)
}

/// As [`run`]. If instructions or allocations have grown against a base, this also returns where, for a flame graph.
///
/// # Errors
/// As [`run`].
pub fn run_with_profile(
    suite: &Suite,
    results: &Path,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<(GateResult, Option<Profile>), Error> {
    run_within(suite, results, plan, TimeLimit::default(), progress)
}

/// As [`run_with_profile`], with another time for the tier `paired`.
///
/// # Errors
/// As [`run`].
pub fn run_within(
    suite: &Suite,
    results: &Path,
    plan: &Plan,
    limit: TimeLimit,
    progress: &mut dyn FnMut(&str),
) -> Result<(GateResult, Option<Profile>), Error> {
    let (counts, paired) = (plan.runs(Tier::Counts), plan.runs(Tier::Paired));
    let Method { blocks, seed, .. } = plan.method;
    plan.check(&suite.info.vocabulary)?;
    if counts && let Ok(cells) = scenario::load(plan.method.counts(), &suite.info.vocabulary) {
        check_no_url(&cells)?;
    }
    if paired {
        sides::check_measured(suite, plan.method.paired())?;
    }

    let (suite, base) = match plan.base.as_ref().filter(|_| counts || paired) {
        Some(revision) => suite.with_base(revision, progress).map(|(head, base)| (head, Some(base)))?,
        None => (suite.clone(), None),
    };
    let suite = &suite;

    let origin = Origin::of(suite);
    let self_test = SelfTest::stored(results, &origin.machine);
    let exact =
        if plan.runs(Tier::Exact) { check_exact(suite, results, plan, progress)? } else { Vec::new() };
    let mut gate = GateResult {
        schema: GateResult::SCHEMA.to_owned(),
        verdict: Verdict::Pass,
        origin,
        base: plan.base.clone(),
        base_commit: None,
        seed,
        exact,
        counts: None,
        paired: None,
        self_test,
    };
    let mut profile = None;
    if let Some(base) = base {
        gate.base_commit = Some(base.checkout.commit.clone());
        if counts {
            if !base.has_suite {
                return Err(no_suite("the tier `counts`").into());
            }
            let scenario = plan.method.counts();
            gate.counts = Some(counts::compare(&base.program, suite, scenario, progress)?);
            profile = gate.explain(&base, suite, scenario, progress)?;
        }
        if paired {
            let sides = Sides::prepare(suite, &base, plan.method.paired(), progress)?;
            let extent = Extent { blocks_min: blocks, time_max: limit.max_time };
            let mut comparison = paired::compare(&sides.pair, extent, seed, progress)?;
            sides.annotate(suite, &mut comparison);
            gate.paired = Some(comparison);
        }
    }
    if gate.exact.is_empty() && gate.counts.is_none() && gate.paired.is_none() {
        let why = "nothing to compare: no scenario here has an exact gate, and other tiers need a base";
        return Err(why.to_owned().into());
    }
    gate.decide();
    Ok((gate, profile))
}

/// Runs the tier `exact` for every scenario that has exact values, or had them.
fn check_exact(
    suite: &Suite,
    results: &Path,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<ExactResult>, Error> {
    let mut checked = Vec::new();
    let mut gated = Vec::new();
    let files = scenario::discover(&plan.paths)?;
    for file in &files {
        let cells = scenario::load(file, &suite.info.vocabulary).map_err(Error::Scenario)?;
        if cells.iter().any(|cell| !exact::figures(cell).is_empty()) {
            progress(&format!("exact values of {}", file.display()));
            checked.push(exact::check(suite, results, &std::path::absolute(file)?, &cells));
            // Earlier releases named the file of accepted values in the second way.
            gated.extend([results::scenario_name(results, file), cells[0].area_and_name()]);
            if suite.program.stop().is_stopped() {
                return Err(TrialError::Interrupted.into());
            }
        }
    }
    checked.extend(exact::orphans(results, &plan.paths, &gated, &files));
    Ok(checked)
}

impl GateResult {
    /// Sets the verdict over all tiers.
    fn decide(&mut self) {
        let exact = self.exact.iter().map(|result| (result.verdict, Level::Block));
        let counts = self.counts.iter().flat_map(|counts| &counts.metrics);
        let counts = counts.map(|result| (result.verdict, result.metric.level));
        let paired = self.paired.iter().map(|paired| (paired.verdict(), Level::Block));
        let unjudged =
            (self.is_base_unjudged() || self.is_own_base()).then_some((Verdict::Inconclusive, Level::Block));
        self.verdict = Verdict::overall(exact.chain(counts).chain(paired).chain(unjudged));
    }

    /// Whether both builds have the same sources. The revision of a changed working tree ends with `-dirty`.
    pub(crate) fn is_own_base(&self) -> bool {
        self.base_commit.as_ref().is_some_and(|commit| commit.starts_with(&self.origin.revision))
    }

    /// Whether a base was built, and no metric has a verdict on it.
    pub(crate) fn is_base_unjudged(&self) -> bool {
        let counts = self.counts.iter().flat_map(|counts| &counts.metrics).map(|it| (&it.metric, it.verdict));
        let paired = self.paired.iter().flat_map(|paired| &paired.metrics).map(|it| (&it.metric, it.verdict));
        // That both builds lose as much says nothing about the metrics that the file gates.
        let mut judged = counts.chain(paired).filter(|(_, verdict)| *verdict != Verdict::Inconclusive);
        self.base_commit.is_some()
            && judged.all(|(metric, verdict)| losing_load(&metric.name).is_some() && verdict == Verdict::Pass)
    }

    /// Accepts the exact values of this build.
    ///
    /// # Errors
    /// A file cannot be written. Or one is of a later version: then none is changed.
    pub fn accept(&mut self, results: &Path) -> Result<(), Error> {
        self.exact
            .iter()
            .try_for_each(|result| result.check_acceptable(results))
            .map_err(Error::of_document)?;
        for result in &mut self.exact {
            result.accept(results, &self.origin.machine)?;
        }
        self.decide();
        Ok(())
    }

    /// Writes the result, its report, and the figures of every block into the folder of a run.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn store(&self, folder: &Path) -> Result<(), Error> {
        let rounds = self.paired.iter().flat_map(|paired| (1..).zip(&paired.rounds));
        let blocks = rounds.flat_map(|(round, blocks)| blocks.iter().map(move |block| (round, block)));
        let lines = blocks.map(|(round, block)| serde_json::json!({ "round": round, "block": block }));
        write_lines(&folder.join("blocks.jsonl"), lines)?;
        let report = self.report();
        report.store(folder)?;
        write_text(&folder.join("junit.xml"), &report.junit())?;
        Ok(results::write(&folder.join(MANIFEST), self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tiers::Metric;
    use crate::tiers::counts::CountResult;

    /// A gate against a base, with these metrics in the tier `counts`.
    fn gate(metrics: &[(&str, Verdict, Level)]) -> GateResult {
        let result = |&(name, verdict, level): &(&str, Verdict, Level)| CountResult {
            metric: Metric { name: name.to_owned(), higher_is_better: false, threshold: 0.01, level },
            verdict,
            notes: Vec::new(),
            base: [1.0; 2],
            head: [1.0; 2],
            worse: 0.0,
            base_difference: 0.0,
            growth: Vec::new(),
        };
        let mut gate = GateResult {
            schema: GateResult::SCHEMA.to_owned(),
            verdict: Verdict::Pass,
            origin: Origin::now(),
            base: Some("main".to_owned()),
            base_commit: Some("0".repeat(40)),
            seed: 0,
            exact: Vec::new(),
            counts: Some(Counts { metrics: metrics.iter().map(result).collect(), unsupported: Vec::new() }),
            paired: None,
            self_test: None,
        };
        gate.decide();
        gate
    }

    #[test]
    fn junit_agrees_with_the_exit_code() {
        let passes = ("a.instructions", Verdict::Pass, Level::Block);
        let unknown = |name, level| (name, Verdict::Inconclusive, level);
        for (metrics, verdict) in [
            (vec![passes], Verdict::Pass),
            (vec![passes, unknown("a.syscalls", Level::Warn)], Verdict::Pass),
            (vec![passes, unknown("a.errors", Level::Warn)], Verdict::Pass),
            (vec![passes, unknown("a.syscalls", Level::Block)], Verdict::Inconclusive),
            (vec![passes, unknown("a.errors", Level::Block)], Verdict::Inconclusive),
            (vec![unknown("a.syscalls", Level::Warn)], Verdict::Inconclusive),
            (Vec::new(), Verdict::Inconclusive),
            (vec![("a.syscalls", Verdict::Regression, Level::Block)], Verdict::Regression),
        ] {
            let gate = gate(&metrics);
            let xml = gate.report().junit();

            assert_eq!(gate.verdict, verdict, "{metrics:?}");
            assert_eq!(xml.contains("<failure"), verdict == Verdict::Regression, "{xml}");
            assert_eq!(xml.contains("<error"), verdict == Verdict::Inconclusive, "{xml}");
        }
    }
}
