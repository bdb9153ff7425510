//! The OS processes on a node besides the harness's own, from `/proc` (proc(5)). Outside of a node's namespace there are none.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// The id of a node's own process in its namespace. Only the namespace's first process comes before it.
const OWN_PID: i32 = 2;
/// How long the threads may take to stop. Each has to get a processor for that.
const STOPPED_WITHIN: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_micros(200);

/// Some processes, by their ids.
#[derive(Default, PartialEq)]
pub(super) struct Processes(BTreeSet<i32>);

/// The first fields of the file `stat` of a process or a thread.
struct Stat {
    state: char,
    parent: i32,
    group: i32,
}

impl Processes {
    pub(super) fn all() -> Self {
        if !is_node() {
            return Self::default();
        }
        let ids = entries(Path::new("/proc")).filter_map(|path| path.file_name()?.to_str()?.parse().ok());
        Self(ids.filter(|pid| *pid > OWN_PID).collect())
    }

    /// The members of a process group and their descendants. Each child of PostgreSQL, for example, leaves the group.
    pub(super) fn of_group(group: Pid) -> Self {
        let mut others: Vec<_> =
            Self::all().0.into_iter().filter_map(|pid| Some((pid, Stat::of(&folder(pid))?))).collect();
        let group = group.as_raw_nonzero().get();
        let mut found = BTreeSet::new();
        while let Some(next) =
            others.iter().position(|(_, it)| it.group == group || found.contains(&it.parent))
        {
            found.insert(others.swap_remove(next).0);
        }
        Self(found)
    }

    /// Stops the processes that `find` lists, and waits for that. It lists them again, because one may just have forked.
    pub(super) fn stop(find: impl Fn() -> Self) -> Self {
        let begun = Instant::now();
        loop {
            let found = find();
            found.signal(Signal::STOP);
            if !found.has_running_thread() && find() == found || begun.elapsed() > STOPPED_WITHIN {
                return found;
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    pub(super) fn without(self, others: Self) -> Self {
        Self(&self.0 - &others.0)
    }

    pub(super) fn signal(&self, signal: Signal) {
        for pid in self.0.iter().copied().filter_map(Pid::from_raw) {
            let _ended = kill_process(pid, signal);
        }
    }

    /// Kills the one that the number chooses, and returns its name.
    pub(super) fn kill_one(&self, choice: u64) -> Option<String> {
        let chosen = *self.0.iter().nth(choice.checked_rem(self.0.len() as u64)? as usize)?;
        let name = fs::read(folder(chosen).join("comm")).ok()?;
        Self([chosen].into()).signal(Signal::KILL);
        Some(format!("{} {chosen}", String::from_utf8_lossy(&name).trim_end()))
    }

    pub(super) fn memory_kib(&self) -> u64 {
        self.0.iter().filter_map(|pid| memory_kib(&folder(*pid))).sum()
    }

    /// A thread that waits for the disk stops before it runs code of its own again.
    fn has_running_thread(&self) -> bool {
        let mut threads = self.0.iter().flat_map(|pid| entries(&folder(*pid).join("task")));
        threads.any(|thread| Stat::of(&thread).is_some_and(|stat| matches!(stat.state, 'R' | 'S')))
    }
}

impl Stat {
    fn of(folder: &Path) -> Option<Self> {
        // The fields follow the name, which may have any bytes.
        let bytes = fs::read(folder.join("stat")).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let mut fields = text.rsplit_once(") ")?.1.split(' ');
        Some(Self {
            state: fields.next()?.parse().ok()?,
            parent: fields.next()?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
        })
    }
}

/// Whether this process is a node in its namespace. Anywhere else, `/proc` lists the other processes of the user.
pub(super) fn is_node() -> bool {
    std::process::id().cast_signed() == OWN_PID && std::os::unix::process::parent_id() == 1
}

/// The memory of the process with this folder in `/proc`. Each page that it shares counts in part.
pub(crate) fn memory_kib(process: &Path) -> Option<u64> {
    let sizes = fs::read_to_string(process.join("smaps_rollup")).ok()?;
    sizes.lines().find_map(|line| line.strip_prefix("Pss:"))?.split_whitespace().next()?.parse().ok()
}

fn folder(pid: i32) -> PathBuf {
    Path::new("/proc").join(pid.to_string())
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
