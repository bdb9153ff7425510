//! Picks the frames of a backtrace that tell a user where a thread waits.
//!
//! What a frame says depends on the build. Without debug information it has the function's whole path, and no file. With line
//! tables it has a file, but a function that is inlined, or has inlined another, has lost its crate and module. So either the
//! name or the file can hide a frame.

use std::fmt;

/// The innermost functions of a backtrace that belong to the service or its libraries, each with its line if that is known.
pub(super) fn of_service(backtrace: &str) -> Vec<String> {
    let shown = parse(backtrace).into_iter().filter(|frame| !frame.is_hidden());
    shown.take(FRAMES_MAX).map(|frame| frame.to_string()).collect()
}

struct Frame<'a> {
    function: &'a str,
    /// The file and the line.
    place: Option<&'a str>,
}

/// The standard library gives the frames only as text: a line `3: function`, perhaps followed by `at file:line:column`.
fn parse(backtrace: &str) -> Vec<Frame<'_>> {
    let mut frames: Vec<Frame<'_>> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        if let Some((place, frame)) = line.strip_prefix("at ").zip(frames.last_mut()) {
            frame.place = Some(place.rsplit_once(':').map_or(place, |(place, _column)| place));
        } else if let Some((_number, function)) = line.split_once(": ") {
            frames.push(Frame { function, place: None });
        }
    }
    frames
}

impl Frame<'_> {
    fn is_hidden(&self) -> bool {
        is_hidden_function(self.function) || self.place.is_some_and(is_hidden_file)
    }
}

impl fmt::Display for Frame<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place {
            Some(place) => write!(f, "{} at {place}", self.function),
            None => f.write_str(self.function),
        }
    }
}

fn is_hidden_function(function: &str) -> bool {
    let path = function.trim_start_matches(['<', '&']);
    let is_of_hidden_crate = path.split_once("::").is_some_and(|(name, _)| HIDDEN_CRATES.contains(&name));
    is_of_hidden_crate || path.starts_with("__") || HIDDEN_FUNCTIONS.contains(&function)
}

fn is_hidden_file(place: &str) -> bool {
    // A backtrace leaves out the current folder, which may be that of the crate.
    let place = std::path::absolute(place).unwrap_or_else(|_| place.into());
    let place = place.to_string_lossy();
    let is_of_hidden_crate = crate_of(&place).is_some_and(|name| HIDDEN_CRATES.contains(&name.as_str()));
    is_of_hidden_crate || HIDDEN_FOLDERS.iter().any(|folder| place.contains(folder))
}

/// Cargo unpacks a crate into a folder such as `lock_api-0.4.14`, and vendors it into one without the version.
fn crate_of(file: &str) -> Option<String> {
    let (folder, _) = file.rsplit_once("/src/")?;
    let (parent, folder) = folder.rsplit_once('/')?;
    let words = folder.split('-').take_while(|word| !word.starts_with(|first: char| first.is_ascii_digit()));
    let name = words.collect::<Vec<_>>().join("_");

    // A user's workspace may have a folder `core`.
    let has_version = name.len() < folder.len();
    (has_version || parent.ends_with("/vendor")).then_some(name)
}

/// With these, a listing fits on a screen.
const FRAMES_MAX: usize = 4;
/// The code that every thread passes on its way into a wait, or starts in.
const HIDDEN_CRATES: &[&str] = &[
    "regatta_node",
    "regatta_os",
    "std",
    "core",
    "alloc",
    "tokio",
    "mio",
    "parking_lot",
    "parking_lot_core",
    "lock_api",
    "rustix",
];
/// The same of the C library.
const HIDDEN_FUNCTIONS: &[&str] = &[
    "syscall",
    "nanosleep",
    "clock_nanosleep",
    "start_thread",
    "clone",
    "clone3",
    "thread_start",
    "<unknown>",
];
/// The standard library without and with its installed source, and the harness in a clone.
const HIDDEN_FOLDERS: &[&str] = &["/rustc/", "/rustlib/", "/harness/node/src/", "/harness/os/src/"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_frames_of_the_service_are_shown() {
        let backtrace = "
            0: regatta_os::threads::turns::Threads::sleep
            1: lock<u64>
                     at /rustc/1234/library/std/src/sync/poison/mutex.rs:486:24
            2: bank::transfer
                     at /bank/src/lib.rs:31:9
            3: <tokio::runtime::task::Harness<T> as Poll>::poll
                     at ./elsewhere.rs:1:1
            4: bank::serve
            5: <unknown>";
        assert_eq!(of_service(backtrace), ["bank::transfer at /bank/src/lib.rs:31", "bank::serve"]);
    }

    #[test]
    fn with_line_tables_a_frame_is_hidden_wherever_its_crate_comes_from() {
        for file in [
            // Tests run in the folder of this crate.
            "./src/threads/turns.rs",
            "/cargo/registry/src/index/regatta-os-0.1.5/src/threads/turns.rs",
            "/cargo/registry/src/index/parking_lot_core-0.9.12/src/parking_lot.rs",
            "/cargo/registry/src/index/mio-1.2.0-rc.1/src/poll.rs",
            "/bank/vendor/tokio/src/runtime/park.rs",
            "/rustup/stable/lib/rustlib/src/rust/library/std/src/thread/mod.rs",
        ] {
            assert_eq!(of_service(&format!("0: park<()>\n at {file}:1:2")), [""; 0], "{file}");
        }
    }

    #[test]
    fn code_of_the_service_is_shown_although_its_name_resembles_hidden_code() {
        for (function, file) in [
            ("clone_account", "/bank/src/lib.rs"),
            ("lend", "/city/library/src/lib.rs"),
            ("pay", "/bank/core/src/lib.rs"),
            ("query", "/cargo/registry/src/index/tokio-postgres-0.7.1/src/lib.rs"),
        ] {
            let shown = of_service(&format!("0: {function}\n at {file}:1:2"));
            assert_eq!(shown, [format!("{function} at {file}:1")]);
        }
    }
}
