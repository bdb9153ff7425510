//! What the harness does differently on Linux. `--cfg regatta_portable` selects the code of other systems there too.
//!
//! The world `docker` is for Linux as a whole, and `linked` has the functions of each C library.

mod files;
#[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
mod heap;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod linux;
#[cfg(any(not(target_os = "linux"), regatta_portable))]
mod portable;
pub mod signals;
mod usage;

#[cfg(all(target_os = "linux", not(regatta_portable)))]
use linux as chosen;
#[cfg(any(not(target_os = "linux"), regatta_portable))]
use portable as chosen;

pub use self::chosen::{
    IS_LINUX, OsThread, die_with_parent, fix_addresses, fix_arenas, loopback, pin_to_core, reserve_heap,
    resident_kib, resident_peak_kib, spawning, this_program, wake_early,
};
pub use self::files::allow_many_files;
#[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
pub(crate) use self::linux::randomise_addresses;
pub use self::usage::usage;

/// Whether Valgrind runs this program.
pub fn is_under_valgrind() -> bool {
    std::env::var("LD_PRELOAD").is_ok_and(|libraries| libraries.contains("vgpreload"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_counted_in_kib() {
        let _touched = std::hint::black_box(vec![1_u8; 32 << 20]);
        for kib in [resident_kib(), resident_peak_kib()] {
            assert!((32 << 10..32 << 20).contains(&kib), "{kib}");
        }
    }
}
