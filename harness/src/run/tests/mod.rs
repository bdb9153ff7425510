//! Whole runs.

mod linear;
mod repeat;
mod requests;
mod runs;
mod searches;
mod standstill;
mod upgrade;
