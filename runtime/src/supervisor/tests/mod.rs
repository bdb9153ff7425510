//! Tests of supervisors, in paused time. The restart cases follow OTP's `supervisor_SUITE`.
//!
//! That suite's cases for `ignore`, `auto_shutdown`, significant children and code changes have no counterpart, because
//! Regatta has none of these.

mod control;
mod order;
mod restarts;
mod shutdown;
mod tree;
mod world;
