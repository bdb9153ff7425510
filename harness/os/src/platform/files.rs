//! The limit on open descriptors.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// On Linux the default of `fs.nr_open`, and otherwise `OPEN_MAX` of macOS, which may refuse more.
const FILES_MAX: u64 = if cfg!(target_os = "linux") { 1 << 20 } else { 10_240 };

/// Raises it. A terminal allows 256 on macOS and 1,024 on Linux, and a simulated node takes four and one for each socket.
pub fn allow_many_files() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(FILES_MAX);
    // Where sockets are simulated, a higher limit is not kept either: the result of a seed would depend on the shell.
    if cfg!(target_os = "linux") || current.is_some_and(|current| current < wanted) {
        // A node that gets no descriptor says so.
        let _refused = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}
