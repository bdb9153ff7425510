//! What the operating system tells of the machine. `--cfg regatta_portable` asks Linux in the way of other systems.

use std::fs;
use std::process::Command;

/// The fields of [`Machine`](super::Machine) that each system keeps in another place.
pub(super) struct Platform {
    pub(super) cpu: Option<String>,
    pub(super) governor: Option<String>,
    pub(super) virtualisation: String,
    pub(super) kernel: Option<String>,
}

impl Platform {
    pub(super) fn this() -> Self {
        if cfg!(all(target_os = "linux", not(regatta_portable))) { Self::linux() } else { Self::portable() }
    }

    fn linux() -> Self {
        let read = |path: &str| fs::read_to_string(path).ok().map(|text| text.trim().to_owned());
        let info = read("/proc/cpuinfo").unwrap_or_default();
        let cpu = info.lines().find_map(|line| line.strip_prefix("model name")?.split_once(':'));

        Self {
            cpu: cpu.map(|(_, name)| name.trim().to_owned()),
            governor: read("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
            virtualisation: virtualisation(&info),
            kernel: read("/proc/sys/kernel/osrelease"),
        }
    }

    fn portable() -> Self {
        let sysctl = |name| printed("/usr/sbin/sysctl", &["-n", name]);
        let is_virtual = sysctl("kern.hv_vmm_present").is_some_and(|flag| flag == "1");

        Self {
            cpu: sysctl("machdep.cpu.brand_string"),
            governor: None,
            virtualisation: if is_virtual { "virtual" } else { "bare" }.to_owned(),
            kernel: printed("uname", &["-r"]),
        }
    }
}

fn printed(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn virtualisation(cpuinfo: &str) -> String {
    let container =
        ["/.dockerenv", "/run/.containerenv"].iter().any(|path| fs::exists(path).unwrap_or(false));
    let flags = cpuinfo.lines().find(|line| line.starts_with("flags")).unwrap_or_default();
    let word = match (container, flags.split_whitespace().any(|flag| flag == "hypervisor")) {
        (true, _) => "container",
        (false, true) => "virtual",
        (false, false) => "bare",
    };
    word.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hypervisor_is_told_by_the_processors_flags() {
        // In a container the flag says nothing of what is around it.
        let word = virtualisation("flags\t\t: fpu hypervisor lm\n");
        assert!(word == "virtual" || word == "container", "{word}");
        assert_ne!(virtualisation("flags\t\t: fpu lm\n"), "virtual");
    }
}
