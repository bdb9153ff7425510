//! Trials that take turns: all processes run at the same time, and one of them at a time measures.
//!
//! The speed of a shared machine changes by a tenth within tenths of a second. If whole trials followed each other, their
//! ratio would show that; turns of a few milliseconds in random order expose every arm to the same changes.
//!
//! On two shared cores of an AMD EPYC, identical builds that take turns differ by 5 % from one block to the next. They
//! differ by 15 to 20 % if each trial runs to its end before the next starts, and threads are not pinned to cores.

use std::process::Stdio;
use std::time::Duration;

use regatta_scenario::random::Random;

use super::arm::{Arm, LONG, NamedFigures, TRIAL_TIMEOUT, Trial, figures_of};
use crate::error::TrialError;

/// Runs one trial of each arm and returns their figures, in the order of `arms`. After an error no process is left.
///
/// `timeout` is that of the scenario. A turn may take so long, and at least [`TRIAL_TIMEOUT`].
pub(crate) fn run<const N: usize>(
    arms: [&Arm; N],
    seed: u64,
    timeout: Duration,
    random: &mut Random,
) -> Result<[NamedFigures; N], TrialError> {
    let timeout = timeout.max(TRIAL_TIMEOUT);
    // The program that starts first may get other cores or memory.
    let mut order: Vec<usize> = (0..N).collect();
    random.shuffle(&mut order);
    let mut trials = Vec::new();
    for &index in &order {
        let mut command = arms[index].command(seed);
        trials.push(Trial::start(
            command.args(["--in-turns", LONG]).stdin(Stdio::piped()),
            arms[index].program.stop(),
        )?);
    }

    let mut ready = Vec::new();
    for trial in &mut trials {
        if trial.wait(timeout)? {
            ready.push(trial);
        }
    }
    while !ready.is_empty() {
        random.shuffle(&mut ready);
        let mut next = Vec::new();
        for trial in ready {
            if trial.take_turn(timeout)? {
                next.push(trial);
            }
        }
        ready = next;
    }

    let mut figures = std::array::from_fn(|_| NamedFigures::new());
    for (index, trial) in order.into_iter().zip(trials) {
        let measured = trial.results().and_then(|results| figures_of(&results[0]));
        figures[index] = measured.map_err(|error| error.locate(&arms[index].program))?;
    }
    Ok(figures)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    use super::*;
    use regatta_suite::{Program, Stop};

    /// A program that takes turns as a suite does, and notes them in a shared file.
    fn arm(folder: &Path, name: &str, turns: u64, p50: f64) -> Arm {
        let path = folder.join(name);
        let text = format!(
            r#"#!/bin/sh
turn=0
while [ "$turn" -lt {turns} ]; do
    echo ready
    read -r word || exit 9
    echo "{name} begins $word" >> {folder}/notes
    turn=$((turn + 1))
    echo "{name} ends" >> {folder}/notes
done
echo '{{"scenarios":[{{"outcome":"pass","figures":{{"latency":{{"p50_us":{p50}}}}}}}]}}'
"#,
            folder = folder.display()
        );
        fs::write(&path, text).expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("may be run");
        Arm { program: program(&path), scenario: folder.join("any.toml"), world: None }
    }

    fn program(path: &Path) -> Program {
        Program::copy(path, false, Stop::default()).expect("copied")
    }

    #[test]
    fn one_at_a_time_has_its_turn_and_each_has_one_before_any_has_the_next() {
        let folder = tempfile::tempdir().expect("a folder");
        let arms = [arm(folder.path(), "a", 3, 1.0), arm(folder.path(), "b", 3, 2.0)];
        let mut random = Random::apart(1, "turns");
        let figures = run([&arms[0], &arms[1]], 1, Duration::ZERO, &mut random).expect("figures");
        let p50: Vec<f64> = figures.iter().map(|figures| figures["latency.p50_us"]).collect();
        assert_eq!(p50, [1.0, 2.0]);
        let notes = fs::read_to_string(folder.path().join("notes")).expect("notes");
        let lines: Vec<&str> = notes.lines().collect();
        assert_eq!(lines.len(), 12, "{notes}");
        for round in lines.chunks(4) {
            let (first, second) = (&round[0][..1], &round[2][..1]);
            assert_ne!(first, second, "each has one turn a round: {notes}");
            let expected = [first, second]
                .iter()
                .flat_map(|name| [format!("{name} begins go"), format!("{name} ends")])
                .collect::<Vec<_>>();
            assert_eq!(round, expected, "{notes}");
        }
    }

    #[test]
    fn one_that_fails_is_told_and_the_others_are_ended() {
        let folder = tempfile::tempdir().expect("a folder");
        let good = arm(folder.path(), "good", 1_000_000, 1.0);
        let bad = folder.path().join("bad");
        let says =
            "error: unexpected argument '--in-turns' found\n\nUsage: regatta run\n\nFor more, try '--help'.";
        fs::write(&bad, format!("#!/bin/sh\ncat >&2 <<'E'\n{says}\nE\nexit 64\n")).expect("written");
        fs::set_permissions(&bad, fs::Permissions::from_mode(0o755)).expect("may be run");
        let bad = Arm { program: program(&bad), ..good.clone() };
        let mut random = Random::apart(1, "turns");
        let error = run([&bad, &bad], 1, Duration::ZERO, &mut random).expect_err("no figures");
        assert_eq!(
            error.to_string(),
            "the program printed no results (exit code 64): error: unexpected argument '--in-turns' found; Usage: regatta \
             run; For more, try '--help'. (in the working tree)"
        );
        let mut missing = good.clone();
        missing.program.path = folder.path().join("nowhere");
        assert!(matches!(
            run([&good, &missing], 1, Duration::ZERO, &mut random),
            Err(TrialError::Start { .. })
        ));
    }

    #[test]
    fn a_trial_is_measured_whatever_the_tags_of_its_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("tagged");
        let text = r#"#!/bin/sh
case " $* " in *" --long "*) ;; *) exit 64 ;; esac
echo '{"scenarios":[{"outcome":"pass","figures":{"latency":{"p50_us":1.0}}}]}'
"#;
        fs::write(&path, text).expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("may be run");
        let tagged = Arm { program: program(&path), scenario: folder.path().join("any.toml"), world: None };

        let [figures] = run([&tagged], 1, Duration::ZERO, &mut Random::apart(1, "turns")).expect("figures");
        assert_eq!(figures.get("latency.p50_us"), Some(&1.0));
    }
}
