//! Builds a suite with Cargo.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::dependencies::Dependencies;
use crate::error::Error;
use crate::{EXPLORE_PROFILE, Sharing, Stop, Target, child};

/// Cargo, the one that started this program if it was Cargo, in this folder.
pub(crate) fn cargo(folder: &Path) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(folder).stdin(Stdio::null());
    cargo
}

/// What Cargo has built.
pub(crate) struct Built {
    /// The program of the suite.
    pub(crate) program: PathBuf,
    /// The folders of the packages that it consists of.
    pub(crate) packages: BTreeSet<PathBuf>,
    /// What a build of another revision can take over.
    pub(crate) dependencies: Dependencies,
}

impl Target {
    /// Builds the suite. Cargo itself shows its progress, and what does not compile.
    ///
    /// # Errors
    /// It does not build, or the build was interrupted.
    pub(crate) fn build(&self, profile: Option<&str>, stop: &Stop) -> Result<Built, Error> {
        let mut cargo = cargo(&self.package);
        let kind = if self.is_test { "test" } else { "bin" };
        let verb: &[&str] = if self.is_test { &["test", "--no-run"] } else { &["build"] };
        cargo.args(verb).arg(format!("--{kind}")).arg(&self.name);
        if let Some(profile) = profile {
            cargo.args(["--profile", profile]);
        }
        if profile == Some(EXPLORE_PROFILE) {
            cargo.args(self.explore_profile(stop)?.iter().flat_map(|setting| ["--config", setting]));
            self.add_preemption(&mut cargo, stop)?;
        }
        // Only these packages get the debug information, so that their dependencies need no second build.
        for package in &self.with_lines {
            let key = format!("profile.{}.package.{package}", profile.unwrap_or("test"));
            cargo.args([
                "--config",
                &format!("{key}.debug='limited'"),
                "--config",
                &format!("{key}.strip=false"),
            ]);
        }
        // The folder is given since it may depend on where Cargo is started.
        cargo.arg("--target-dir").arg(&self.build_folder);
        if self.sharing == Sharing::Gate {
            // `--target-dir` does not override `build.build-dir`. That is a template, which has no way to write a brace.
            let is_template = self.build_folder.to_string_lossy().contains(['{', '}']);
            let within_tree = Path::new("{workspace-root}/target/gate/intermediate");
            cargo.env("CARGO_BUILD_BUILD_DIR", if is_template { within_tree } else { &self.build_folder });
        }
        cargo.args(["--message-format", "json-render-diagnostics"]).stderr(Stdio::inherit());
        let output = child::output(&mut cargo, stop)?;
        let program = output.status.success().then(|| program(&output.stdout, &self.name, kind)).flatten();
        let dependencies = Dependencies::of(&self.build_folder, messages(&output.stdout));
        program.map(|program| Built { program, packages: packages(&output.stdout), dependencies }).ok_or_else(
            || {
                let (name, package) = (&self.name, self.package.display());
                format!("the {kind} target `{name}` of {package} does not build").into()
            },
        )
    }
}

/// The program of a target, from Cargo's messages. Its place depends on profile, platform and configuration.
fn program(output: &[u8], name: &str, kind: &str) -> Option<PathBuf> {
    let mut programs = messages(output).filter_map(|message| {
        let target = &message["target"];
        let is_wanted = target["name"] == name && target["kind"] == serde_json::json!([kind]);
        message["executable"].as_str().filter(|_| is_wanted).map(PathBuf::from)
    });
    programs.next_back()
}

fn packages(output: &[u8]) -> BTreeSet<PathBuf> {
    let folder = |message: Value| Path::new(message["manifest_path"].as_str()?).parent()?.canonicalize().ok();
    messages(output).filter_map(folder).collect()
}

fn messages(output: &[u8]) -> impl DoubleEndedIterator<Item = Value> {
    output.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_that_of_the_target_and_not_of_another_with_its_name() {
        let messages =
            br#"{"reason":"compiler-artifact","target":{"name":"s","kind":["bin"]},"executable":"/bin/s"}
{"reason":"compiler-artifact","target":{"name":"s","kind":["test"]},"executable":"/deps/s-1"}
{"reason":"compiler-artifact","target":{"name":"t","kind":["test"]},"executable":"/deps/t-1"}
{"reason":"build-finished","success":true}"#;
        assert_eq!(program(messages, "s", "test"), Some("/deps/s-1".into()));
        assert_eq!(program(messages, "u", "test"), None);
    }
}
