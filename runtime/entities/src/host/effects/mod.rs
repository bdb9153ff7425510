//! Runs effects.

pub(crate) mod runner;
