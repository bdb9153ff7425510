//! Says why a gate has found more instructions or allocations: by which call paths they have grown.

use std::path::Path;

use regatta_scenario::model::{INSTRUCTIONS, Level};
use regatta_suite::{Base, Suite};

use crate::error::{Error, TrialError};
use crate::gate::GateResult;
use crate::profile::{Build, Profile, Quantity};
use crate::tiers::counters::{TwoLengths, parse};
use crate::tiers::counts::CountResult;
use crate::tiers::{Metric, Verdict, paired_metrics};

/// The figure that the tier `exact` gates, and that a profile counts too.
pub(crate) const ALLOCATIONS: &str = "allocations_per_message";
/// The allocations of two builds with the same sources differ by less, as a share. The tree leaves out its smallest branches.
const ALLOCATIONS_NOISE: f64 = 0.001;

impl GateResult {
    /// Whether an exact gate has found more allocations than were accepted.
    pub(crate) fn allocates_more(&self) -> bool {
        let mut differences = self.exact.iter().flat_map(|result| &result.differences);
        differences.any(|it| it.name.ends_with(ALLOCATIONS) && it.accepted.is_some() && it.now > it.accepted)
    }

    /// Adds the call paths to the tier `counts`, if there is a growth to explain. This never changes a verdict.
    pub(crate) fn explain(
        &mut self,
        base: &Base,
        head: &Suite,
        scenario: &Path,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Option<Profile>, Error> {
        let allocates_more = self.allocates_more();
        let Some(counts) = &mut self.counts else { return Ok(None) };
        let needs_paths = |result: &&mut CountResult| {
            let is_worse = matches!(result.verdict, Verdict::Regression | Verdict::Warn);
            result.metric.name.ends_with(INSTRUCTIONS) && (is_worse || allocates_more)
        };
        let Some(instructions) = counts.metrics.iter_mut().find(needs_paths) else { return Ok(None) };

        progress("finding the call paths that have grown");
        let profile = match count(base, head, scenario) {
            Ok(profile) => profile,
            Err(error @ Error::Trial(TrialError::Interrupted)) => return Err(error),
            Err(why) => {
                counts.unsupported.push(format!("call paths: {why}"));
                return Ok(None);
            }
        };
        instructions.growth = profile.growth(Quantity::Instructions);
        let name = instructions.metric.name.replace(INSTRUCTIONS, ALLOCATIONS);
        counts.metrics.extend(allocations(name, &profile));
        Ok(Some(profile))
    }
}

fn count(base: &Base, head: &Suite, scenario: &Path) -> Result<Profile, Error> {
    let (scenario, _) = paired_metrics(scenario, &head.info.vocabulary)?;
    let folder = tempfile::tempdir()?;
    let lengths = TwoLengths::write(parse(&scenario.source)?, folder.path(), "counts")?;

    // Outside of a project, neither build has debug information.
    let workspace = head.workspace();
    let mut profile = Profile::default();
    profile.count(Build::Base, &base.program, workspace.map(|_| &*base.workspace), &lengths)?;
    profile.count(Build::Head, &head.program, workspace, &lengths)?;
    Ok(profile)
}

/// A result that only warns, if the allocations have grown. The tier `exact` judges them.
fn allocations(name: String, profile: &Profile) -> Option<CountResult> {
    let [base, head] = profile.totals(Quantity::Allocations)[Profile::ROOT];
    let worse = head / base - 1.0;
    (base > 0.0 && worse > ALLOCATIONS_NOISE).then(|| CountResult {
        metric: Metric { name, higher_is_better: false, threshold: ALLOCATIONS_NOISE, level: Level::Warn },
        verdict: Verdict::Warn,
        notes: Vec::new(),
        base: [base; 2],
        head: [head; 2],
        worse,
        base_difference: 0.0,
        growth: profile.growth(Quantity::Allocations),
    })
}
