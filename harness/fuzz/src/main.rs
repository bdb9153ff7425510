//! The fuzz targets, in one program. The environment variable `TARGET` chooses one.
//!
//! Each fails on a panic, an overflow, 1 GiB of memory, 20 s for one input, or a broken property of its own.

#![no_main]

mod member;
mod parsers;

use std::sync::LazyLock;

static TARGET: LazyLock<fn(&[u8])> = LazyLock::new(|| match std::env::var("TARGET").as_deref() {
    Ok("frames") => member::frames,
    Ok("control") => member::control,
    Ok("relay") => member::relay,
    Ok("stream") => parsers::stream,
    Ok("hello") => parsers::hello,
    Ok("certificate") => parsers::certificate,
    Ok("scenario") => parsers::scenario,
    Ok("cbor") => parsers::cbor,
    Ok("trace") => parsers::trace,
    Ok("jepsen") => parsers::jepsen,
    other => {
        panic!(
            "TARGET is {other:?}; expected frames, control, relay, stream, hello, certificate, scenario, cbor, trace or jepsen"
        )
    }
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| TARGET(input));
