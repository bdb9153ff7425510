//! The OS process that has made an object on an engine, named so that a later run can tell whether it is dead.

use std::fmt;
use std::fs;

use rustix::io::Errno;
use rustix::process::{Pid, getpid, test_kill_process};

/// An OS process, among those of all machines that share an engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    host_name: String,
    /// Empty on a machine without one, as in most containers.
    machine_id: String,
    boot_id: String,
    /// The namespace in which `pid` counts.
    namespace: String,
    pid: Pid,
    /// When it started, in ticks since the boot. A later process with the same id has another time.
    started: String,
}

impl Owner {
    pub(super) fn this() -> Self {
        // Labels are separated by commas, and listed with spaces between them.
        let plain = |text: &str| {
            text.replace(|letter: char| !letter.is_ascii_alphanumeric() && !"-.".contains(letter), "")
        };
        let read = |path: &str| plain(&fs::read_to_string(path).unwrap_or_default());
        let namespace = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
        Self {
            host_name: read("/proc/sys/kernel/hostname"),
            // The whole id is meant to stay private.
            machine_id: read("/etc/machine-id").chars().take(8).collect(),
            boot_id: read("/proc/sys/kernel/random/boot_id"),
            namespace: plain(&namespace.to_string_lossy()),
            pid: getpid(),
            started: Stat::of(getpid()).map(|stat| stat.started).unwrap_or_default(),
        }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let parts: [&str; 6] = text.split('/').collect::<Vec<_>>().try_into().ok()?;
        let [host_name, machine_id, boot_id, namespace, pid, started] = parts.map(str::to_owned);
        let pid = Pid::from_raw(pid.parse().ok().filter(|pid| *pid > 0)?)?;
        Some(Self { host_name, machine_id, boot_id, namespace, pid, started })
    }

    /// Whether `other` has certainly ended. One on another machine or in another namespace cannot be seen, and counts as alive.
    pub(super) fn knows_dead(&self, other: &Self) -> bool {
        if self.boot_id != other.boot_id {
            return !self.machine_id.is_empty()
                && self.machine_id == other.machine_id
                && self.host_name == other.host_name;
        }
        if self.namespace != other.namespace {
            return false;
        }
        // `/proc` may hide the processes of other users.
        Stat::of(other.pid).map_or_else(
            || test_kill_process(other.pid) == Err(Errno::SRCH),
            |stat| stat.is_zombie || stat.started != other.started,
        )
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host_name, machine_id, boot_id, namespace, pid, started } = self;
        write!(f, "{host_name}/{machine_id}/{boot_id}/{namespace}/{}/{started}", pid.as_raw_nonzero())
    }
}

/// Two fields of `/proc/PID/stat`.
struct Stat {
    is_zombie: bool,
    started: String,
}

impl Stat {
    fn of(pid: Pid) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
        // The name before them, in parentheses, may hold anything.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        Some(Self { is_zombie: fields.next()? == "Z", started: fields.nth(18)?.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn an_owner_is_dead_once_its_process_has_ended_or_its_id_is_another_one_s() {
        let this = Owner::this();
        assert_eq!(Owner::parse(&this.to_string()).as_ref(), Some(&this));
        assert!(!this.knows_dead(&this));
        assert!(this.knows_dead(&Owner { started: "1".to_owned(), ..this.clone() }));

        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().expect("it starts");
        let pid = Pid::from_child(&child);
        let other = Owner { pid, started: Stat::of(pid).expect("it runs").started, ..this.clone() };
        assert!(!this.knows_dead(&other));
        child.wait().expect("it ends with its stdin");
        assert!(this.knows_dead(&other));
    }

    #[test]
    fn an_owner_that_cannot_be_seen_is_alive_unless_its_machine_has_booted_since() {
        let this = Owner { machine_id: "m1".to_owned(), ..Owner::this() };
        let ended = Owner { started: "1".to_owned(), ..this.clone() };
        let earlier_boot = Owner { boot_id: "earlier".to_owned(), ..ended.clone() };

        assert!(this.knows_dead(&earlier_boot));
        assert!(!this.knows_dead(&Owner { machine_id: "m2".to_owned(), ..earlier_boot }));
        assert!(!this.knows_dead(&Owner { namespace: "other".to_owned(), ..ended }));
        assert_eq!(Owner::parse("made by hand"), None);
    }
}
