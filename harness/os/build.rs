//! Names the targets on which the harness can define glibc's functions for sockets, files and threads again.

use std::env;

fn main() {
    let has = |key: &str, wanted: &str| {
        env::var(format!("CARGO_CFG_TARGET_{key}")).is_ok_and(|all| all.split(',').any(|it| it == wanted))
    };
    // The weak symbols and the trap need assembly. A second definition cannot be linked beside a static C library.
    let has_assembly = has("ARCH", "x86_64") || has("ARCH", "aarch64");
    if has("OS", "linux") && has("ENV", "gnu") && has_assembly && !has("FEATURE", "crt-static") {
        println!("cargo::rustc-cfg=shared_glibc");
    }
    println!("cargo::rustc-check-cfg=cfg(shared_glibc)");
    println!("cargo::rerun-if-changed=build.rs");
}
