//! Plays a scenario: its steps and loads, the prompt at a breakpoint, and the phases after the last step.

mod attach;
mod calm;
mod commands;
mod load_probes;
mod loads;
mod prompt;
mod rest;
mod runner;
mod standstill;
mod steps;
mod stops;
mod totals;
mod traffic;
mod turns;
mod upgrade;
mod usage;

pub(crate) use prompt::END;
pub(crate) use prompt::break_at;
pub(crate) use runner::ScenarioRunner;
pub(crate) use standstill::STANDSTILL_MIN;
