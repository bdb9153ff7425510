//! The `sometimes!` of this program, whether or not their code has run.

use std::collections::BTreeSet;
use std::path::Path;

use regatta::instrument::{Kind, Site, sites};

/// A `sometimes!` in the code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Situation {
    /// Its name, which is its key in `RunReport::situations`.
    pub name: &'static str,
    /// Its file, as the compiler names it.
    pub file: &'static str,
    /// Its line, from 1.
    pub line: u32,
}

/// Every `sometimes!` that is compiled into this program, sorted by name. Of several with one name, the first.
///
/// One that is missing from `RunReport::situations` was not evaluated in that run.
#[must_use]
pub fn declared_situations() -> Vec<Situation> {
    let situation = |Site { name, file, line, .. }| Situation { name, file, line };
    let mut all: Vec<_> = sites().filter(|site| site.kind == Kind::Sometimes).map(situation).collect();
    all.sort_unstable();
    all.dedup_by_key(|situation| situation.name);
    all
}

/// The names of the situations that only Regatta's own crates have, if these are dependencies of the project.
pub fn library_situations() -> BTreeSet<&'static str> {
    let situations = sites().filter(|site| site.kind == Kind::Sometimes);
    let (library, own): (Vec<Site>, Vec<Site>) = situations.partition(|site| is_of_library(site.file));
    library.iter().map(|site| site.name).filter(|name| own.iter().all(|site| site.name != *name)).collect()
}

/// Cargo names the files of a workspace's members by relative paths, and all others by absolute paths.
fn is_of_library(file: &str) -> bool {
    Path::new(file).is_absolute() && LIBRARY_FOLDERS.iter().any(|folder| file.contains(folder))
}

/// The only crate of Regatta that has situations and that a service links: in a checkout, and from a registry.
const LIBRARY_FOLDERS: [&str; 2] = ["/runtime/entities/src/", "/regatta-entities"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_situation_is_the_librarys_only_in_a_crate_of_regatta_outside_the_workspace() {
        assert!(is_of_library("/cargo/git/checkouts/regatta-1/2/runtime/entities/src/host.rs"));
        assert!(is_of_library("/cargo/registry/src/regatta-entities-0.1.5/src/host.rs"));
        assert!(!is_of_library("runtime/entities/src/host.rs"));
        assert!(!is_of_library("/elsewhere/shop/src/cart.rs"));
    }
}
