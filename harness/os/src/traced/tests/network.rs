//! What the probe cannot compare with Linux: sockets between machines, faults, and what depends on exact times.

use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tempfile::TempDir;

use super::rig::{Rig, compile};
use crate::sockets::Subnet;
use crate::traced::{ChildId, MachineId, PROJECT};

#[test]
fn a_peer_learns_of_a_killed_program_but_not_of_a_power_cut() {
    let (mut rig, [server, client], _built) = two_machines();
    let serving = start(&mut rig, server, &["serve"]);
    let visit = start(&mut rig, client, &["visit", "a"]);
    rig.programs.signal(serving, libc::SIGKILL);
    assert_eq!(rig.finish(visit).stdout, "0\n0\n", "the stream ends");

    // The first server had no `SO_REUSEADDR`, so its connection has to end first.
    rig.run_for(SECOND);
    start(&mut rig, server, &["serve"]);
    let visit = start(&mut rig, client, &["visit", "a"]);
    rig.power_cut(server);
    assert_eq!(rig.finish(visit).stdout, "0\nEAGAIN\n", "the read times out");
}

#[test]
fn a_machine_has_its_own_localhost_and_lists_the_address_of_its_node() {
    let (mut rig, [server, other], _built) = two_machines();
    start(&mut rig, server, &["serve"]);

    assert_eq!(run(&mut rig, server, &["visit", "localhost"]), "0\nEAGAIN\n");
    assert_eq!(run(&mut rig, other, &["visit", "localhost"]), "ECONNREFUSED\n");
    assert_eq!(
        run(&mut rig, other, &["addresses"]),
        format!("lo 127.0.0.1 running\neth0 {} running broadcast\n", Subnet::default().address_of(1))
    );
}

#[test]
fn a_connection_within_a_machine_can_be_accepted_as_soon_as_connect_returns() {
    let (mut rig, [machine, _], _built) = two_machines();
    assert_eq!(run(&mut rig, machine, &["visit-self"]), "0\n");
}

#[test]
fn two_programs_that_talk_within_a_machine_let_time_pass() {
    let (mut rig, [machine, _], _built) = two_machines();
    assert_eq!(run(&mut rig, machine, &["chat"]), "100\n", "a round trip takes two wake-ups");
}

#[test]
fn a_unix_socket_outside_of_the_run_is_refused_and_named() {
    let (mut rig, [machine, _], built) = two_machines();
    let outside = UnixDatagram::bind(built.path().join("outside")).unwrap();
    outside.set_nonblocking(true).unwrap();

    let path = format!("{PROJECT}/outside");
    assert_eq!(run(&mut rig, machine, &["visit-path", &path]), "ECONNREFUSED\nECONNREFUSED\n");
    assert_eq!(outside.recv(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    assert!(rig.programs.notes().iter().any(|note| note.contains(&path)));
}

#[test]
fn a_blocked_read_keeps_its_pipe_when_another_thread_replaces_the_descriptor() {
    let (mut rig, [machine, _], _built) = two_machines();
    assert_eq!(run(&mut rig, machine, &["replaced"]), "3\n");
}

#[test]
fn a_jump_of_the_wall_clock_reaches_a_timerfd() {
    let (mut rig, [machine, _], _built) = two_machines();
    let plain = start(&mut rig, machine, &["timer"]);
    let cancelled = start(&mut rig, machine, &["timer", "cancelled"]);
    assert_eq!([rig.status(plain), rig.status(cancelled)], [None, None]);

    rig.wall_offset_ns.fetch_add((3_590 * SECOND).as_nanos() as u64, Relaxed);
    rig.programs.clock_has_changed(machine);
    assert_eq!(rig.finish(cancelled).stdout, "ECANCELED\n");
    assert_eq!(rig.finish(plain).stdout, "8\n");
    assert_eq!(rig.now().as_secs(), 10);
}

#[test]
fn urgent_data_is_a_named_limit() {
    let (mut rig, [machine, _], _built) = two_machines();
    start(&mut rig, machine, &["urgent"]);
    assert!(rig.programs.limit().unwrap().call.contains("MSG_OOB"));
}

#[test]
fn the_outputs_can_be_opened_again_and_never_fill_up() {
    let mut rig = Rig::new(1);
    let machine = rig.boot("a");
    let ended =
        rig.run(machine, &["sh", "-c", "echo a > /dev/stderr; head -c 200000 /dev/zero > /dev/stdout"]);
    assert_eq!((&*ended.stderr, ended.stdout.len()), ("a\n", 200_000));
}

/// The folder holds the program in `tests/network`, and is the project of both machines.
fn two_machines() -> (Rig, [MachineId; 2], TempDir) {
    let built = compile("network", &["main"]);
    let mut rig = Rig::new(1);
    rig.project = built.path().to_owned();
    let machines = ["a", "b"].map(|name| rig.boot(name));
    (rig, machines, built)
}

/// Starts that program, and lets it come to its first long wait.
fn start(rig: &mut Rig, machine: MachineId, arguments: &[&str]) -> ChildId {
    let child = rig.spawn(machine, &[&[&*format!("{PROJECT}/network")], arguments].concat());
    rig.run_for(SECOND);
    child
}

fn run(rig: &mut Rig, machine: MachineId, arguments: &[&str]) -> String {
    let child = start(rig, machine, arguments);
    rig.finish(child).stdout
}

const SECOND: Duration = Duration::from_secs(1);
