//! How long a CPU quota has stopped this program: `docker --cpus`, a limit in Kubernetes, `CPUQuota=` of systemd.
//!
//! The kernel stops all threads of a cgroup that has used its quota until the next period begins. That time is idle in
//! `/proc/stat`, so the machine looks quiet. The quota may be on any cgroup above that of the program.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Observes the cgroups of this program from its start on.
#[derive(Debug)]
pub(super) struct Throttling {
    /// The file `cpu.stat` of each cgroup, with its time at the start.
    cgroups: Vec<(PathBuf, Duration)>,
}

impl Throttling {
    /// `process` is the program's folder in `/proc`.
    pub(super) fn start(process: &Path) -> Self {
        let text = |name| fs::read_to_string(process.join(name)).unwrap_or_default();
        let memberships = text("cgroup");
        let mounts = text("mountinfo");

        let folders = mounts.lines().filter_map(|mount| cgroups(mount, &memberships)).flatten();
        let files = folders.map(|folder| folder.join("cpu.stat"));
        Self { cgroups: files.filter_map(|file| throttled(&file).map(|time| (file, time))).collect() }
    }

    /// For how long the cgroup that was stopped most has been stopped since the start, summed over its processors.
    pub(super) fn time(&self) -> Duration {
        let times = self.cgroups.iter().filter_map(|(file, start)| throttled(file)?.checked_sub(*start));
        times.max().unwrap_or_default()
    }
}

/// The folders of the program's cgroup and of those above it, if this line of `mountinfo` is a hierarchy that can have quotas.
fn cgroups(mount: &str, memberships: &str) -> Option<Vec<PathBuf>> {
    let has_cpu = |controllers: &str| controllers.split(',').any(|name| name == "cpu");
    let (place, file_system) = mount.split_once(" - ")?;
    let is_unified = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => true,
        ["cgroup", _, options] if has_cpu(options) => false,
        _ => return None,
    };

    let own = memberships.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_wanted = if is_unified { controllers.is_empty() } else { has_cpu(controllers) };
        is_wanted.then_some(Path::new(path))
    })?;

    // A container may see only a part of the hierarchy.
    let mut fields = place.split(' ').skip(3).map(|field| field.replace("\\040", " ").replace("\\134", "\\"));
    let root = fields.next()?;
    let mount_point = PathBuf::from(fields.next()?);
    Some(own.strip_prefix(root).ok()?.ancestors().map(|below| mount_point.join(below)).collect())
}

/// The time in `cpu.stat`: `throttled_time` in version 1 of cgroups, `throttled_usec` in version 2.
fn throttled(file: &Path) -> Option<Duration> {
    fs::read_to_string(file).ok()?.lines().find_map(|line| match line.split_once(' ')? {
        ("throttled_time", nanos) => nanos.parse().ok().map(Duration::from_nanos),
        ("throttled_usec", micros) => micros.parse().ok().map(Duration::from_micros),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::write_text;
    use crate::trial::HealthMonitor;

    /// What a monitor sees if the `cpu.stat` in `folder` below the mount point changes from the first text to the second.
    fn observe(membership: &str, mount: &str, folder: &str, stat: [&str; 2]) -> (Duration, Vec<String>) {
        let machine = tempfile::tempdir().expect("a folder");
        let write = |name: &str, text: &str| write_text(&machine.path().join(name), text).expect("written");
        let mount = mount.replace("MOUNT", &format!("{}/c\\040g", machine.path().display()));
        write("cgroup", &format!("3:cpuset:/other\n{membership}\n"));
        write("mountinfo", &format!("22 1 0:21 / /proc rw - proc proc rw\n{mount}\n"));
        let file = format!("c g/{folder}/cpu.stat");

        write(&file, stat[0]);
        let throttling = Throttling::start(machine.path());
        let monitor = HealthMonitor::of_process(machine.path());
        write(&file, stat[1]);
        (throttling.time(), monitor.health().problems())
    }

    const VERSION_1: &str = "37 36 0:33 /docker/c MOUNT rw shared:9 - cgroup cgroup rw,cpu,cpuacct";
    const VERSION_2: &str = "46 36 0:42 / MOUNT rw - cgroup2 cgroup2 rw,nsdelegate";

    #[test]
    fn a_quota_of_a_container_with_cgroups_of_version_1_is_no_quiet_machine() {
        let stat =
            ["nr_throttled 1\nthrottled_time 1000000000\n", "nr_throttled 9\nthrottled_time 61000000000\n"];
        let (time, problems) = observe("2:cpu,cpuacct:/docker/c", VERSION_1, "", stat);
        assert_eq!(time, Duration::from_secs(60));
        assert!(problems[0].contains("CPU quota"), "{problems:?}");
    }

    #[test]
    fn a_quota_counts_on_the_own_cgroup_and_above_it_but_not_beside_it() {
        let stat = ["usage_usec 5\nthrottled_usec 0\n", "usage_usec 9\nthrottled_usec 60000000\n"];
        let seconds = |folder| observe("0::/pods/ours", VERSION_2, folder, stat).0.as_secs();
        assert_eq!(["pods/ours", "pods", "", "pods/theirs"].map(seconds), [60, 60, 60, 0]);
    }

    #[test]
    fn throttling_before_the_measurement_does_not_count() {
        let stat = ["throttled_usec 60000000\n"; 2];
        assert_eq!(observe("0::/", VERSION_2, "", stat).0, Duration::ZERO);
    }
}
