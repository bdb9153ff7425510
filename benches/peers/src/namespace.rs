//! A network of the trial's own, whose loopback has the MTU of Ethernet.

use std::process::Command;
use std::{fs, io};

use crate::workload::Failure;

/// Moves this process, which must have one thread, into a new network namespace. Needs the program `ip`.
pub(crate) fn enter_with_mtu_1500() -> Result<(), Failure> {
    let remedy = "make a network namespace (allow user namespaces, or run as root)";
    unshare(libc::CLONE_NEWNET)
        .or_else(|_| unshare_as_user())
        .map_err(|error| Failure::system(remedy, error))?;

    let set = Command::new("ip").args(["link", "set", "lo", "mtu", "1500", "up"]).output();
    let set = set.map_err(|error| Failure::system("start ip (is iproute2 installed?)", error))?;
    match set.status.success() {
        true => Ok(()),
        false => Err(Failure::system("set the MTU", String::from_utf8_lossy(&set.stderr))),
    }
}

/// Becomes the root of a new user namespace, who may make a network namespace.
fn unshare_as_user() -> io::Result<()> {
    // SAFETY: both are plain system calls without pointers.
    let (user, group) = unsafe { (libc::getuid(), libc::getgid()) };
    unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNET)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))
}

fn unshare(flags: libc::c_int) -> io::Result<()> {
    // SAFETY: a plain system call without pointers.
    match unsafe { libc::unshare(flags) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
