//! Functions of the C library, defined again. The linker prefers these, and on Linux exports them to those who use `dlsym`.

#[cfg(all(shared_glibc, not(regatta_portable)))]
pub(super) mod files;
#[cfg(target_os = "linux")]
mod glibc;
#[cfg(target_os = "macos")]
mod macos;
mod posix;
#[cfg(all(shared_glibc, not(regatta_portable)))]
mod redefine;
#[cfg(all(shared_glibc, not(regatta_portable)))]
pub(super) mod sockets;
#[cfg(all(shared_glibc, not(regatta_portable)))]
pub(super) mod threads;
