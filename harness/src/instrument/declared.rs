//! The `sometimes!` of this program, whether or not their code has run.

use regatta::instrument::{Kind, Site, sites};

/// A `sometimes!` in the code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Situation {
    /// Its name, which is its key in [`RunReport::situations`](crate::run::RunReport::situations).
    pub name: &'static str,
    /// Its file, as the compiler names it.
    pub file: &'static str,
    /// Its line, from 1.
    pub line: u32,
}

/// Every `sometimes!` that is compiled into this program, sorted by name. Of several with one name, the first.
///
/// One that is missing from [`RunReport::situations`](crate::run::RunReport::situations) was not evaluated in that run.
#[must_use]
pub fn declared_situations() -> Vec<Situation> {
    let situation = |Site { name, file, line, .. }| Situation { name, file, line };
    let mut all: Vec<_> = sites().filter(|site| site.kind == Kind::Sometimes).map(situation).collect();
    all.sort_unstable();
    all.dedup_by_key(|situation| situation.name);
    all
}
