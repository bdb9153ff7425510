//! A moment of a run that is not the start of a step, as `--break-at` names it.

use std::time::Duration;

use regatta_scenario::condition::{Condition, Ids};
use regatta_scenario::diagnostic::Problem;
use regatta_scenario::model::Strikes;
use regatta_scenario::{Scenario, duration};
use regatta_text::diagnostic::Lines;
use regatta_text::{name_text, plural};
use serde::{Deserialize, Serialize};

/// A moment at which a run stops for commands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Moment {
    /// This long after the start of the run. A simulation first does everything of that millisecond.
    Time(Duration),
    /// Before this strike. The strikes of all nemeses are counted from 1, in the order in which they come.
    Strike(usize),
    /// The first observation in which the condition with this text holds.
    Condition(String),
}

impl Moment {
    /// Reads a moment of this scenario. Returns `None` for a word or a whole number, which can only mean a step.
    ///
    /// # Errors
    /// The text has a mistake, or names a strike that the scenario cannot have.
    pub(crate) fn read(scenario: &Scenario, text: &str) -> Result<Option<Self>, String> {
        let text = text.trim();
        let has_only = |others: &str| text.chars().all(|it| it.is_alphanumeric() || others.contains(it));

        if let Some(number) = text.strip_prefix("strike:") {
            return strike(scenario, number).map(Some);
        }
        if text.chars().all(|it| it.is_ascii_digit()) {
            return Ok(None);
        }
        if text.trim_start_matches(['-', '.']).starts_with(|it: char| it.is_ascii_digit()) && has_only("-_. ")
        {
            let time = duration(text).map_err(|why| format!("`{}` is not a time: {why}", name_text(text)))?;
            return Ok(Some(Self::Time(time)));
        }
        if has_only("-_") {
            return Ok(None);
        }

        match Condition::compile(text, &condition_ids(scenario)) {
            Ok(_) => Ok(Some(Self::Condition(text.to_owned()))),
            Err(problems) => Err(format!(
                "this is no step, time or strike, and not a valid condition:\n{}",
                explained(text, &problems)
            )),
        }
    }

    pub(crate) fn condition(&self, scenario: &Scenario) -> Option<Condition> {
        let Self::Condition(text) = self else { return None };
        Condition::compile(text, &condition_ids(scenario)).ok()
    }
}

/// The ids that an expression from outside of the file may use.
pub(crate) fn condition_ids(scenario: &Scenario) -> Ids {
    Ids {
        steps: scenario.steps.iter().filter_map(|step| step.id.clone()).collect(),
        faults: scenario.fault_ids().into_iter().map(str::to_owned).collect(),
        loads: scenario.loads.iter().map(|load| load.id.clone()).collect(),
        labels: None,
    }
}

/// The mistakes of such an expression, each with its place.
pub(crate) fn explained(source: &str, problems: &[Problem]) -> String {
    let lines = Lines::new(source);
    problems.iter().map(|problem| lines.explained(problem)).collect::<Vec<_>>().join("\n")
}

fn strike(scenario: &Scenario, text: &str) -> Result<Moment, String> {
    let Ok(number @ 1..) = text.trim().parse::<usize>() else {
        return Err("`strike:` needs a number from 1, as in `strike:2`".to_owned());
    };

    // A random nemesis has any number of strikes.
    let counts = scenario.nemeses.iter().map(|nemesis| match &nemesis.strikes {
        Strikes::Listed(strikes) => Some(strikes.len()),
        Strikes::Random { .. } => None,
    });
    match counts.sum::<Option<usize>>() {
        Some(0) => {
            Err("the scenario has no [[nemesis]], and so no strike; name the step of a fault instead"
                .to_owned())
        }
        Some(count) if count < number => {
            Err(format!("there is no strike {number}: the scenario has {}", plural(count, "strike")))
        }
        _ => Ok(Moment::Strike(number)),
    }
}
