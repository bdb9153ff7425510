//! The fuzz targets, in one program. The environment variable `TARGET` chooses one.

#![no_main]

use std::sync::LazyLock;

use regatta_fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let wanted = std::env::var("TARGET").unwrap_or_default();
    match TARGETS.iter().find(|(name, _)| *name == wanted) {
        Some((_, target)) => *target,
        None => panic!("TARGET is {wanted:?}; expected one of {:?}", TARGETS.map(|(name, _)| name)),
    }
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| TARGET(input));
