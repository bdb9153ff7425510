//! The name of the running program, for help texts and remedies.
//!
//! `regatta` and `regatta-ctl` share their verbs, and a container may have only the latter.

use std::fmt::Display;
use std::path::Path;

/// `regatta-ctl` if the program was called by that name, and `regatta` otherwise. clap's usage lines also go by the call.
#[must_use]
pub fn name() -> &'static str {
    if is_ctl() { CTL } else { "regatta" }
}

/// The message, with the [`name`] of this program in each command of `ca` or `secret` that it suggests. The errors of the
/// runtime cannot know which program shows them, so they always say `regatta`.
#[must_use]
pub fn with_own_name(message: impl Display) -> String {
    ["ca", "secret"].iter().fold(message.to_string(), |message, verb| {
        message.replace(&format!("`regatta {verb} "), &format!("`{} {verb} ", name()))
    })
}

pub(crate) fn is_ctl() -> bool {
    std::env::args_os().next().is_some_and(|called| Path::new(&called).ends_with(CTL))
}

const CTL: &str = "regatta-ctl";
