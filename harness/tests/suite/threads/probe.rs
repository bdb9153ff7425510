//! Runs the probe of system calls, which the tracer is compared with too, as a part of a linked service.

use std::ffi::{CStr, CString, c_char};
use std::path::Path;
use std::process::Command;

use regatta_harness::behaviour::Setup;

use super::{EXPLAINED, UNTIL_DONE, hosted};
use crate::suite::sockets::recorded;

pub(crate) fn the_probe_of_programs_gets_the_results_of_the_kernel_in_a_linked_service() {
    let built = tempfile::tempdir().expect("a folder");
    let library = built.path().join("probe.so");
    let status = Command::new("cc")
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("os/tests/probe"))
        .args(["-w", "-D_GNU_SOURCE", "-U_FORTIFY_SOURCE", "-pthread", "-shared", "-fPIC"])
        .args(["main.c", "descriptors.c", "sockets.c", "-o"])
        .arg(&library)
        .status();
    assert!(status.expect("a C compiler").success());

    let [real, simulated] = ["process", "sim"].map(|world| {
        let project = hosted::project("probe", library.to_str().expect("a path in UTF-8"), UNTIL_DONE);
        project.suite(&format!("{EXPLAINED} --world {world}"), 0);
        recorded(&project, world, "result")
    });
    let differing = Vec::from_iter(real.iter().zip(&simulated).filter(|(real, simulated)| real != simulated));
    assert!(differing.is_empty(), "Linux, and then `sim`: {differing:#?}");
    assert!(real.len() > 150 && real.len() == simulated.len(), "{simulated:#?}");
}

/// The library's calls reach the functions that the harness defines, as those of any C library of a service do.
pub(super) fn run(setup: Setup) {
    let path = CString::new(hosted::way(&setup)).expect("a path has no zero");
    // SAFETY: the library has no constructor, and its function has this type and returns a string.
    let printed = unsafe {
        let function = libc::dlsym(libc::dlopen(path.as_ptr(), libc::RTLD_NOW), c"probe_linked".as_ptr());
        assert!(!function.is_null());
        CStr::from_ptr(std::mem::transmute::<*mut libc::c_void, extern "C" fn() -> *const c_char>(function)())
    };
    printed.to_string_lossy().lines().for_each(|line| setup.record("result", &line));
    setup.report_state("done", true);
}
