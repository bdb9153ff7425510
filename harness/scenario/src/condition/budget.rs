//! Bounds the time and the memory of one evaluation.
//!
//! A step is one operation, one element that is compared, or one byte that is read or made. Whatever allocates pays
//! first, so the steps bound the memory too.

use super::datum::Datum;
use super::no_value::NoValue;

/// The most steps of one evaluation.
pub(super) const STEPS_MAX: usize = 100_000_000;

/// The steps for each element of a list that is made: its size in bytes.
pub(super) const ELEMENT_STEPS: usize = 32;

/// The steps that an evaluation has left.
#[derive(Debug)]
pub(super) struct Budget(usize);

impl Budget {
    pub(super) const fn new(steps: usize) -> Self {
        Self(steps)
    }

    pub(super) const fn left(&self) -> usize {
        self.0
    }

    /// Takes `steps` from the budget. If it has fewer, nothing is left afterwards.
    pub(super) fn spend(&mut self, steps: usize) -> Result<(), NoValue> {
        let left = self.0.checked_sub(steps);
        self.0 = left.unwrap_or(0);
        left.map(drop).ok_or(NoValue::TooCostly)
    }

    /// Adds an element to a list that is being made.
    pub(super) fn push(&mut self, elements: &mut Vec<Datum>, element: Datum) -> Result<(), NoValue> {
        self.spend(ELEMENT_STEPS)?;
        elements.push(element);
        Ok(())
    }
}
