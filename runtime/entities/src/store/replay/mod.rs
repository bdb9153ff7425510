//! Repeats on PostgreSQL the SQL that a simulated store has run in SQLite, and reports where the two differ.
//!
//! | File | Its one job |
//! |---|---|
//! | `log` | what a simulated store notes while it runs, within a bound |
//! | `recording` | that log as a value and as a file, which outlive a simulation |
//! | `difference` | compares rows, and keeps each difference once |
//!
//! `postgres/replay.rs` runs the statements.

#[cfg(feature = "postgres")]
pub(super) mod difference;
pub(super) mod log;
pub(super) mod recording;
