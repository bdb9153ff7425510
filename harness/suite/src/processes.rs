//! Lists the processes of the machine: from `/proc` on Linux, and by `ps` elsewhere or with `--cfg regatta_portable`.

use std::process::Command;
use std::{fs, io};

use rustix::process::Pid;

const HAS_PROC: bool = cfg!(all(target_os = "linux", not(regatta_portable)));

/// Each process with its parent; none if the system does not tell.
pub(crate) fn parents() -> Vec<(Pid, Pid)> {
    if HAS_PROC { parents_in_proc() } else { parents_by_ps() }
}

fn parents_in_proc() -> Vec<(Pid, Pid)> {
    let with_parent = |entry: io::Result<fs::DirEntry>| {
        let entry = entry.ok()?;
        let process = pid(entry.file_name().to_str()?)?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        // The name, in parentheses, may hold anything. The state and the parent follow it.
        let parent = pid(String::from_utf8_lossy(&stat).rsplit_once(')')?.1.split_whitespace().nth(1)?)?;
        Some((process, parent))
    };
    fs::read_dir("/proc").into_iter().flatten().filter_map(with_parent).collect()
}

fn parents_by_ps() -> Vec<(Pid, Pid)> {
    let Ok(listed) = Command::new("ps").args(["-A", "-o", "pid=", "-o", "ppid="]).output() else {
        return Vec::new();
    };
    let with_parent = |line: &str| {
        let (process, parent) = line.trim().split_once(' ')?;
        pid(process).zip(pid(parent.trim()))
    };
    String::from_utf8_lossy(&listed.stdout).lines().filter_map(with_parent).collect()
}

fn pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use rustix::process::{getpid, getppid};

    use super::*;

    #[test]
    fn this_process_is_listed_with_its_parent() {
        assert!(parents().contains(&(getpid(), getppid().expect("a runner has started it"))));
    }
}
