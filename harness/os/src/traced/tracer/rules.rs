//! Which calls pass the filter, and which handler gets each other call. A call that is in no table is a limit.

use std::ffi::c_long;
use std::sync::LazyLock;

use super::{Call, Only, Outcome};
use crate::traced::host::Filter;
use crate::traced::{Parts, calls, descriptors, files, sockets};

/// How a call is answered and shown. [`rules`] writes a table of them.
pub(crate) struct Rule {
    pub(crate) number: c_long,
    /// The name of that number in `libc`.
    pub(crate) constant: &'static str,
    pub(crate) arguments: &'static [Shown],
    /// With other arguments, the call passes.
    pub(crate) only: Option<Only>,
    /// It runs again from its start after each wait.
    pub(crate) handler: fn(&mut Call<'_>, &mut Parts) -> Outcome,
}

/// What the trace takes of an argument. The rest of its register may hold anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shown {
    /// 32 bits, in decimal.
    Int,
    /// 64 bits, in decimal.
    Size,
    /// 32 bits, in hexadecimal.
    Flags,
    /// 64 bits, in hexadecimal.
    Hex,
    Unused,
}

/// Writes a table of [`Rule`]s, each as `SYS_name(Int, Hex) => handler`, or with `if only` before the arrow.
macro_rules! rules {
    (@only) => { None };
    (@only $only:expr) => { Some($only) };
    ($($name:ident($($shown:ident),*) $(if $only:expr)? => $handler:expr),* $(,)?) => {
        &[$($crate::traced::Rule {
            number: libc::$name,
            constant: stringify!($name),
            arguments: &[$($crate::traced::tracer::Shown::$shown),*],
            only: $crate::traced::rules!(@only $($only)?),
            handler: $handler,
        }),*]
    };
}
pub(crate) use rules;

impl Rule {
    pub(crate) fn name(&self) -> &'static str {
        self.constant.trim_start_matches("SYS_")
    }
}

pub(super) fn find(number: u64) -> Option<&'static Rule> {
    static BY_NUMBER: LazyLock<Vec<Option<&Rule>>> = LazyLock::new(|| {
        let mut table = vec![None; all().map(|rule| rule.number as usize + 1).max().unwrap_or(0)];
        all().for_each(|rule| table[rule.number as usize] = Some(rule));
        table
    });
    *BY_NUMBER.get(number as usize)?
}

pub(super) fn filter() -> Filter {
    let mut filter = Filter::default();
    for rule in all() {
        if let Some(only) = rule.only {
            filter.stop_only(rule.number, only);
        }
    }
    passed().for_each(|number| filter.pass(number));
    filter
}

fn all() -> impl Iterator<Item = &'static Rule> {
    calls::RULES.iter().copied().chain([descriptors::RULES, sockets::RULES, files::RULES]).flatten()
}

fn passed() -> impl Iterator<Item = c_long> {
    [calls::PASSED, descriptors::PASSED, sockets::PASSED, files::PASSED].into_iter().flatten().copied()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn no_call_is_listed_twice() {
        let mut seen = BTreeSet::new();
        let numbers = super::all().map(|rule| rule.number).chain(super::passed());
        let twice: Vec<_> = numbers.filter(|number| !seen.insert(*number)).collect();
        assert!(twice.is_empty(), "{twice:?}");
    }
}
