//! The Cargo profile in which `explore` builds a suite. The command defines it, so that no manifest has to.
//!
//! It is the profile of tests, optimised, so debug assertions and overflow checks still find bugs.

use std::fs;
use std::path::Path;

use super::Target;

/// The name of that profile. A project's own profile of this name is used as it is.
pub const EXPLORE_PROFILE: &str = "explore";

/// For all crates, except build scripts and procedural macros. A first finding comes sooner with level 1 than with level 2, whose
/// longer build only pays after about eight minutes of searching.
const SETTINGS: [&str; 7] = [
    "inherits='test'",
    "opt-level=1",
    "lto='off'",
    "debug-assertions=true",
    "overflow-checks=true",
    "debug=false",
    "incremental=false",
];
/// For the crates of the workspace. They are edited, so they must build again quickly, and backtraces must have their lines.
const OF_MEMBERS: [&str; 2] = ["incremental=true", "debug='line-tables-only'"];

impl Target {
    /// The values of Cargo's `--config` that define the profile, unless the workspace does.
    pub(super) fn explore_profile(&self) -> Vec<String> {
        if defines_it(&self.workspace.join("Cargo.toml")) {
            return Vec::new();
        }

        let of_member = |member| OF_MEMBERS.map(|setting| format!("package.{member}.{setting}"));
        let settings = SETTINGS.map(str::to_owned).into_iter().chain(self.members.iter().flat_map(of_member));
        settings.map(|setting| format!("profile.{EXPLORE_PROFILE}.{setting}")).collect()
    }
}

fn defines_it(manifest: &Path) -> bool {
    // Cargo has read this file already, and reports what is wrong with it.
    let manifest = fs::read_to_string(manifest).ok().and_then(|text| text.parse::<toml::Table>().ok());
    manifest
        .is_some_and(|manifest| manifest.get("profile").and_then(|all| all.get(EXPLORE_PROFILE)).is_some())
}
