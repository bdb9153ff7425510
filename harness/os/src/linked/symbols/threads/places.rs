//! The functions that LLVM's SanitizerCoverage calls at each branch and before each store. A thread can be preempted there.
//!
//! `regatta` compiles those calls into the crates that the user names. The symbols are weak, so that a fuzzer can define them.

use std::ffi::c_void;

use crate::linked::threads;

/// Defines functions that call [`passes`] with their return address.
macro_rules! places {
    ($($name:literal)*) => {$(
        #[cfg(target_arch = "x86_64")]
        places!(@weak $name, "mov rdi, [rsp]", "jmp {}");
        #[cfg(target_arch = "aarch64")]
        places!(@weak $name, "mov x0, x30", "b {}");
    )*};
    (@weak $name:literal, $load:literal, $jump:literal) => {
        std::arch::global_asm!(
            ".balign 4",
            concat!(".weak ", $name),
            concat!(".type ", $name, ", %function"),
            concat!($name, ":"),
            $load,
            $jump,
            sym passes,
        );
    };
}

places! {
    "__sanitizer_cov_trace_pc"
    "__sanitizer_cov_store1"
    "__sanitizer_cov_store2"
    "__sanitizer_cov_store4"
    "__sanitizer_cov_store8"
    "__sanitizer_cov_store16"
}

/// The one symbol of this module that is not weak. It makes the linker take the object file that has the others.
#[unsafe(export_name = "regatta_harness_preempts_threads")]
extern "C" fn passes(return_address: *const c_void) {
    // The distance to other code of the program is the same wherever the program is loaded.
    threads::passes(return_address.addr().wrapping_sub((passes as *const ()).addr()));
}
