//! Names the targets on which the harness can define glibc's functions for sockets, files and threads again, and
//! those on which it can trace programs.

use std::env;

fn main() {
    let has = |key: &str, wanted: &str| {
        env::var(format!("CARGO_CFG_TARGET_{key}")).is_ok_and(|all| all.split(',').any(|it| it == wanted))
    };
    // The weak symbols and the trap need assembly. A second definition cannot be linked beside a static C library.
    let has_assembly = has("ARCH", "x86_64") || has("ARCH", "aarch64");
    if has("OS", "linux") && has("ENV", "gnu") && has_assembly && !has("FEATURE", "crt-static") {
        println!("cargo::rustc-cfg=shared_glibc");
        if has("ARCH", "x86_64") && env::var_os("CARGO_CFG_REGATTA_PORTABLE").is_none() {
            println!("cargo::rustc-cfg=traces_programs");
        }
    }
    println!("cargo::rustc-check-cfg=cfg(shared_glibc, traces_programs)");
    println!("cargo::rerun-if-changed=build.rs");
}
