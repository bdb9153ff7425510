//! Time, replay, faults and limits.

use std::env::var;
use std::time::Duration;

use super::rig::{Rig, assert_same_lines};
use crate::programs::Settings;

/// To try a program by hand, set `SCRIPT`, and perhaps `SEED`, `PROJECT`, `TRACE` (a file), `STARVE` or `LEAVE_CPUID`.
#[test]
#[expect(clippy::print_stdout, reason = "a person reads it")]
fn a_script_repeats_from_its_seed() {
    let script = var("SCRIPT")
        .unwrap_or_else(|_| "date +%N & head -c 9 /dev/urandom | od; ls -il /tmp .; wait".to_owned());
    let [first, second] = ["", ".again"].map(|suffix| {
        let settings = Settings {
            keeps_whole_trace: true,
            leaves_cpuid: var("LEAVE_CPUID").is_ok(),
            ..Settings::default()
        };
        let mut rig = Rig::with(var("SEED").map_or(1, |seed| seed.parse().unwrap()), settings);
        rig.project = var("PROJECT").unwrap_or_default().into();
        rig.is_seeded = var("STARVE").is_ok();
        let machine = rig.boot("a");
        let child = rig.spawn(machine, &["sh", "-c", &script]);
        rig.run_until(Duration::from_secs(120), Some(child));

        let trace = rig.programs.trace();
        if let Ok(path) = var("TRACE") {
            std::fs::write(path + suffix, &trace).unwrap();
        }
        let status = rig.finish(child).status;
        if suffix.is_empty() {
            println!(
                "{}{:?}, {} calls, {:?}",
                rig.output(child),
                rig.now(),
                rig.programs.calls(),
                rig.programs.notes()
            );
        }
        assert!(status.success(), "{status}");
        trace
    });
    assert_same_lines(&first, &second);
}
