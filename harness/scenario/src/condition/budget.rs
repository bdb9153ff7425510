//! Bounds the time and the memory of one evaluation.
//!
//! A step is about the work of reading or making one byte. Whatever allocates pays for its bytes, so the steps bound
//! the memory too.

use super::datum::Datum;
use super::no_value::NoValue;

/// The most steps of one evaluation.
pub(super) const STEPS_MAX: usize = 100_000_000;

/// The steps for an operation, and for two values that are compared.
pub(super) const OPERATION_STEPS: usize = 10;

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
        if steps > self.0 {
            self.0 = 0;
            return Err(NoValue::TooCostly);
        }
        self.0 -= steps;
        Ok(())
    }

    /// Adds an element to a list that is being made.
    pub(super) fn push(&mut self, elements: &mut Vec<Datum>, element: Datum) -> Result<(), NoValue> {
        self.spend(ELEMENT_STEPS)?;
        elements.push(element);
        Ok(())
    }
}
