//! The checkers of every build.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::checker::Checker;
use super::rules::Rules;
use super::{delivery, downs, finished, names, order, panics};

/// The checkers of every build, by name, except that of linearizability.
pub(crate) fn built_in() -> BTreeMap<String, Checker> {
    let all: [(&str, Checker); 5] = [
        ("order", Arc::new(order::check)),
        ("delivery", Arc::new(delivery::check)),
        ("down-once", Arc::new(downs::check)),
        ("names", Arc::new(names::check)),
        (finished::FINISHED, Arc::new(finished::check)),
    ];
    all.map(|(name, check)| (name.to_owned(), check)).into()
}

/// Those that name the rule that is broken.
pub(crate) fn built_in_rules() -> BTreeMap<String, Rules> {
    [("no-panic".to_owned(), Arc::new(panics::check) as Rules)].into()
}
