//! Compiles points of preemption into the crates that a package names in `package.metadata.regatta.preempt`.
//!
//! Stable Cargo cannot give flags to some crates only. So the profile of those crates gets a number of codegen units that
//! marks them, and a wrapper of the compiler adds the flags wherever it sees that number. The number also makes Cargo keep
//! the two builds of a crate apart.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::error::Error;
use crate::{EXPLORE_PROFILE, Stop, Target, build, child};

/// No one would choose this number. Cargo does not see the flags, so a change of those needs another number.
const MARK: u32 = 127;

/// LLVM's SanitizerCoverage calls the harness at each branch and before each store. Without the stores, no thread would be
/// preempted between a load and a store of an atomic value. Without all blocks, none between two locks.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=3 \
                     -Cllvm-args=-sanitizer-coverage-trace-pc -Cllvm-args=-sanitizer-coverage-trace-stores \
                     -Cllvm-args=-sanitizer-coverage-prune-blocks=0";

/// Cargo also builds the package's programs, which lack the harness. A linker takes these functions only for such a program.
const STAND_INS: &str = "#![no_std]
macro_rules! nothing { ($($name:ident)*) => {$( #[unsafe(no_mangle)] pub extern \"C\" fn $name() {} )*} }
nothing!(__sanitizer_cov_trace_pc __sanitizer_cov_store1 __sanitizer_cov_store2);
nothing!(__sanitizer_cov_store4 __sanitizer_cov_store8 __sanitizer_cov_store16);
";

impl Target {
    /// Lets a build in the profile of `explore` compile those points. It does nothing if the package names no crate.
    ///
    /// # Errors
    /// The key is no list of crates that the suite uses, or the wrapper cannot be written.
    pub(crate) fn add_preemption(&self, cargo: &mut Command, stop: &Stop) -> Result<(), Error> {
        let named = named_crates(&self.preempt)?;
        // Threads are simulated only on Linux.
        if named.is_empty() || !cfg!(target_os = "linux") {
            return Ok(());
        }
        for package in self.with_dependents(&named, stop)? {
            cargo.args([
                "--config",
                &format!("profile.{EXPLORE_PROFILE}.package.{package}.codegen-units={MARK}"),
            ]);
        }

        let folder = self.build_folder.join(EXPLORE_PROFILE).join(format!("preemption-{MARK}"));
        if !folder.exists() {
            write_wrapper(&folder, &self.package).map_err(|error| {
                format!("cannot write the compiler's wrapper to {}: {error}", folder.display())
            })?;
        }
        cargo.env("REGATTA_INNER_WRAPPER", std::env::var_os("RUSTC_WRAPPER").unwrap_or_default());
        cargo.env("RUSTC_WRAPPER", folder.join("rustc"));
        Ok(())
    }

    /// Generic code is compiled in the crate that uses it, so all crates above the named ones need the points too. Regatta's own
    /// crates never get them.
    fn with_dependents(&self, named: &[&str], stop: &Stop) -> Result<BTreeSet<String>, Error> {
        let mut tree = build::cargo(&self.package);
        tree.args(["tree", "--quiet", "--prefix=none", "--edges=normal,dev", "--format={p}"]);
        tree.args(named.iter().map(|name| format!("--invert={name}"))).stderr(std::process::Stdio::piped());
        let output = child::output(&mut tree, stop)?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{KEY} must name crates that the suite uses: {}", why.trim()).into());
        }

        let text = String::from_utf8_lossy(&output.stdout);
        let names = text.lines().filter_map(|line| line.split_whitespace().next());
        Ok(names.filter(|name| !is_of_regatta(name)).map(str::to_owned).collect())
    }
}

const KEY: &str = "`preempt` in `[package.metadata.regatta]`";

fn named_crates(value: &Value) -> Result<Vec<&str>, Error> {
    let names = value.as_array().and_then(|all| all.iter().map(Value::as_str).collect());
    match value {
        Value::Null => Ok(Vec::new()),
        _ => names.ok_or_else(|| {
            format!("{KEY} must be a list of crates, such as [\"my-service\", \"bb8\"]").into()
        }),
    }
}

fn is_of_regatta(name: &str) -> bool {
    const PARTS: [&str; 11] = [
        "console",
        "entities",
        "harness",
        "linear",
        "node",
        "opentelemetry",
        "os",
        "proto",
        "scenario",
        "text",
        "types",
    ];
    name == "regatta" || name.strip_prefix("regatta-").is_some_and(|part| PARTS.contains(&part))
}

/// The folder appears whole, because another build may be using it.
fn write_wrapper(folder: &Path, package: &Path) -> io::Result<()> {
    let parent = folder.parent().unwrap_or(folder);
    fs::create_dir_all(parent)?;
    let draft = tempfile::tempdir_in(parent)?;

    let source = draft.path().join("stand_ins.rs");
    fs::write(&source, STAND_INS)?;
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    rustc
        .current_dir(package)
        .arg(&source)
        .args(["--crate-type=rlib", "-o"])
        .arg(draft.path().join("stand_ins.a"));
    let status = rustc.status()?;
    if !status.success() {
        return Err(io::Error::other(format!("rustc has ended with {status}")));
    }

    let wrapper = draft.path().join("rustc");
    let script = format!(
        "#!/bin/sh\n\
         case \" $* \" in *\" codegen-units={MARK} \"*) set -- \"$@\" {FLAGS} ;; esac\n\
         exec ${{REGATTA_INNER_WRAPPER:+\"$REGATTA_INNER_WRAPPER\"}} \"$@\" \"-Clink-arg=${{0%/*}}/stand_ins.a\"\n"
    );
    fs::write(&wrapper, script)?;
    fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
    fs::rename(draft.path(), folder).or_else(|error| if folder.exists() { Ok(()) } else { Err(error) })
}
