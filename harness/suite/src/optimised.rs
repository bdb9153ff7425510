//! The Cargo profile in which `explore` builds a suite. The command defines it, so that no manifest has to.
//!
//! It is the profile of tests, optimised, so debug assertions and overflow checks still find bugs.

use std::fs;
use std::process::Stdio;

use toml::{Table, Value};

use crate::error::Error;
use crate::{Stop, Target, build, child};

/// The name of that profile. A project's own profile of this name is used as it is.
pub const EXPLORE_PROFILE: &str = "explore";

/// For all crates, except build scripts, procedural macros and those in [`levels`]. A first finding comes sooner with level 1 than
/// with level 2, whose longer build only pays in a long search.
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

/// These only plan and report, so they stay unoptimised.
const COLD: [&str; 4] = ["libtest-mimic", "regatta-console", "regatta-harness", "rustyline"];
/// Has the simulator. Before 0.1.6, that was a part of `regatta-harness`.
const NODE: &str = "regatta-node";

impl Target {
    /// The values of Cargo's `--config` that define the profile, unless the workspace does.
    ///
    /// # Errors
    /// Cargo cannot be started, cannot get the dependencies, or was interrupted.
    pub(crate) fn explore_profile(&self, stop: &Stop) -> Result<Vec<String>, Error> {
        // Cargo has read this file already, and reports what is wrong with it.
        let manifest = fs::read_to_string(self.workspace.join("Cargo.toml")).unwrap_or_default();
        let manifest: Table = manifest.parse().unwrap_or_default();
        if profile(&manifest, EXPLORE_PROFILE).is_some() {
            return Ok(Vec::new());
        }

        let of_member = |member| OF_MEMBERS.map(|setting| format!("package.{member}.{setting}"));
        let mut settings = Vec::from(SETTINGS.map(str::to_owned));
        settings.extend(self.members.iter().flat_map(of_member));
        if self.depends_on(NODE, stop)? {
            settings.extend(levels(&self.members, &manifest));
        }
        Ok(settings.iter().map(|setting| format!("profile.{EXPLORE_PROFILE}.{setting}")).collect())
    }

    /// The lock file cannot tell, because it lacks the harness before the first build.
    fn depends_on(&self, package: &str, stop: &Stop) -> Result<bool, Error> {
        // Cargo downloads the dependencies here, so it shows its progress and its errors.
        let mut tree = build::cargo(&self.package);
        tree.args(["tree", "--prefix=none"]).stderr(Stdio::inherit());
        let tree = child::output(&mut tree, stop)?;
        if !tree.status.success() {
            return Err(format!("Cargo cannot get the dependencies of {}", self.package.display()).into());
        }
        Ok(String::from_utf8_lossy(&tree.stdout).lines().any(|line| line.split(' ').next() == Some(package)))
    }
}

/// The packages that have another level than the profile, unless the manifest gives them one.
///
/// At level 1, a crate calls the generic code that its dependencies have compiled, even if those are unoptimised. At level 2 it
/// compiles its own copies. So the crates above the cold ones get level 2.
fn levels(members: &[String], manifest: &Table) -> Vec<String> {
    let level_in =
        |name, package: &str| profile(manifest, name)?.get("package")?.get(package)?.get("opt-level");
    let is_set = |package| {
        let is_dependency = !members.iter().any(|member| member == package);
        ["dev", "test"]
            .iter()
            .any(|name| level_in(name, package).is_some() || is_dependency && level_in(name, "*").is_some())
    };

    let above = members.iter().map(String::as_str).chain([NODE]).filter(|package| !COLD.contains(package));
    let all = COLD.map(|package| (package, 0)).into_iter().chain(above.map(|package| (package, 2)));
    all.filter(|(package, _)| !is_set(*package))
        .map(|(package, level)| format!("package.{package}.opt-level={level}"))
        .collect()
}

fn profile<'a>(manifest: &'a Table, name: &str) -> Option<&'a Value> {
    manifest.get("profile")?.get(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels_with(manifest: &str) -> String {
        levels(&["shop".to_owned()], &manifest.parse().expect("it is TOML")).join(" ")
    }

    #[test]
    fn the_crates_above_an_unoptimised_one_compile_their_own_generic_code() {
        let levels = levels_with("");
        for setting in ["regatta-harness.opt-level=0", "regatta-node.opt-level=2", "shop.opt-level=2"] {
            assert!(levels.contains(setting), "{levels}");
        }
    }

    #[test]
    fn a_level_in_the_manifest_stays() {
        assert!(!levels_with("profile.test.package.shop.opt-level = 3").contains("shop"));
        assert_eq!(levels_with("profile.dev.package.'*'.opt-level = 3"), "package.shop.opt-level=2");
    }

    #[test]
    fn the_installed_command_and_the_bug_hunt_have_the_same_cold_crates() {
        let workspace = include_str!("../../../Cargo.toml");
        for package in COLD {
            assert!(workspace.contains(&format!("\n{package}.opt-level = 0\n")), "{package}");
        }
        assert!(include_str!("../../../examples/libraries/hunt").contains(&format!("{COLD:?}")));
    }
}
