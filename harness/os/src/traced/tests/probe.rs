//! Each part of the program in `tests/probe` prints the same in a simulation as on Linux, and repeats from its seed.

use std::process::{Command, Stdio};

use super::rig::{Rig, assert_same_lines, compile};
use crate::traced::PROJECT;

#[test]
fn processes() {
    compare("processes");
}

#[test]
fn signals() {
    compare("signals");
}

#[test]
fn time() {
    compare("time");
}

#[test]
fn descriptors() {
    compare("descriptors");
}

#[test]
fn sockets() {
    compare("sockets");
}

#[test]
fn files() {
    compare("files");
}

fn compare(part: &str) {
    let built = compile("probe", &["main", part]);
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(built.path().join("probe"));
    let real = command.arg(part).current_dir(&folder).env_clear().stdin(Stdio::null()).output().unwrap();
    let expected = String::from_utf8_lossy(&real.stdout);
    assert!(real.status.success() && expected.lines().count() > 20, "{} on Linux:\n{expected}", real.status);

    let [first, second] = [(); 2].map(|()| {
        let mut rig = Rig::new(1);
        rig.project = built.path().to_owned();
        let machine = rig.boot("a");
        let ended = rig.run(machine, &[&format!("{PROJECT}/probe"), part]);

        let differing =
            expected.lines().zip(ended.stdout.lines()).filter(|(real, simulated)| real != simulated);
        let shown: Vec<String> =
            differing.map(|(real, simulated)| format!("Linux: {real}\n  sim: {simulated}\n")).collect();
        assert!(shown.is_empty(), "{}", shown.concat());
        assert!(ended.status.success(), "{}\n{}{}", ended.status, ended.stdout, ended.stderr);
        assert_same_lines(&expected, &ended.stdout);
        rig.programs.trace()
    });
    assert_same_lines(&first, &second);
}
