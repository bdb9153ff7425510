//! Records the compiler and a hash of the lock file: results name both.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use regatta_types::fnv;

fn main() {
    let rustc = env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let output = Command::new(rustc).arg("--version").output();
    let version = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    println!("cargo:rustc-env=REGATTA_RUSTC={}", version.unwrap_or_else(|_| "unknown".to_owned()));
    // In a packaged crate there is no lock file above.
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.lock");
    let hash = |bytes: Vec<u8>| format!("{:016x}", fnv::add_all(fnv::EMPTY, bytes));
    let lock = fs::read(&root).map_or_else(|_| "none".to_owned(), hash);
    println!("cargo:rustc-env=REGATTA_LOCK={lock}");
    // Cargo takes a missing file for a changed one, and would rebuild a vendored harness each time.
    if root.exists() {
        println!("cargo:rerun-if-changed={}", root.display());
    }
    println!("cargo:rerun-if-changed=build.rs");
}
