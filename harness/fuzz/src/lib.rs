//! The fuzz targets. Each fails on a panic, an overflow, 1 GiB of memory, 20 s for one input, or a broken property of its own.

#![expect(clippy::unwrap_used, reason = "a panic is how a target fails, as in a test")]

mod member;
mod parsers;
mod postgres;

/// A function that checks one input.
pub type Target = fn(&[u8]);

/// Every target with its name, which is also that of its corpus.
pub const TARGETS: [(&str, Target); 11] = [
    ("frames", member::frames),
    ("control", member::control),
    ("relay", member::relay),
    ("stream", parsers::stream),
    ("hello", parsers::hello),
    ("certificate", parsers::certificate),
    ("postgres", postgres::postgres),
    ("scenario", parsers::scenario),
    ("cbor", parsers::cbor),
    ("trace", parsers::trace),
    ("jepsen", parsers::jepsen),
];
