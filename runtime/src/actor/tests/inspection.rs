//! Processes are related, suspended and killed from outside, and each snapshot and counter is compared with a reference.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;

use fastrand::Rng;
use tokio::time::Instant;

use super::world::{Probe, pick, seeded, settle};
use crate::actor::{MailboxLimits, ProcessStatus, SendError};
use crate::{ExitReason, Name, Pid, Reference, Runtime};

const MESSAGES_MAX: u64 = 3;

#[derive(Default)]
struct Process {
    label: Option<String>,
    names: BTreeSet<Name>,
    groups: BTreeSet<Name>,
    links: BTreeSet<Pid>,
    monitors: BTreeMap<Reference, Pid>,
    is_suspended: bool,
    /// The size of each entry.
    mailbox: Vec<u64>,
    handled: u64,
}

#[derive(Default)]
struct Expected {
    live: BTreeMap<Pid, Process>,
    unread: u64,
    full: u64,
    no_proc: u64,
}

#[test]
fn snapshots_and_counters_show_what_was_done_to_processes() {
    seeded(async |rng| {
        let (log, exits) = mpsc::channel();
        let limits = MailboxLimits { messages_max: MESSAGES_MAX, ..MailboxLimits::default() };
        let runtime = Runtime::builder()
            .mailbox(limits)
            .on_abnormal_exit(move |exit| drop(log.send(exit.clone())))
            .build();
        settle().await;

        let born = Instant::now();
        let probes = [(); 5].map(|()| Probe::start(&runtime));
        let pids = probes.each_ref().map(Probe::pid);
        let mut expected = Expected {
            live: pids.iter().map(|pid| (*pid, Process::default())).collect(),
            ..Expected::default()
        };

        for _ in 0..80 {
            let pid = pick(rng, &pids);
            if rng.f64() < 0.04 {
                let ended = expected.kill(pid);
                assert_eq!(runtime.kill(pid), ended.is_some());
                settle().await;
                let reported = exits.try_iter().last().map(|exit| (exit.pid, exit.names, exit.reason));
                assert_eq!(reported, ended.map(|it| (pid, Vec::from_iter(it.names), ExitReason::Killed)));
            } else {
                expected.act(rng, &runtime, pid);
                settle().await;
            }

            for process in expected.live.values_mut().filter(|process| !process.is_suspended) {
                process.handled += std::mem::take(&mut process.mailbox).len() as u64;
            }
            expected.compare_processes(&runtime, born);
            expected.compare_totals(&runtime, pids.len() as u64);

            let max = rng.usize(1..=3);
            let page: Vec<_> = runtime.process_infos(pid.serial(), max).iter().map(|info| info.pid).collect();
            assert_eq!(
                page,
                expected.live.keys().copied().filter(|it| *it > pid).take(max).collect::<Vec<_>>(),
                "a page"
            );
        }
    });
}

impl Expected {
    fn act(&mut self, rng: &mut Rng, runtime: &Runtime, pid: Pid) {
        let live: Vec<_> = self.live.keys().copied().collect();
        let Some(process) = self.live.get_mut(&pid) else {
            self.no_proc += 1;
            let found = [
                runtime.is_alive(pid),
                runtime.suspend(pid),
                runtime.set_label(pid, "a"),
                runtime.link(pid, pid),
            ];
            assert_eq!(found, [false; 4], "acts on a process that has ended");
            assert_eq!(runtime.try_send(pid, vec![]), Err(SendError::NoProc), "a send to it");
            return;
        };
        let other = pick(rng, &live);
        let name = Name::new(format!("{pid}/{}", rng.usize(..2))).expect("a name");

        match rng.usize(..14) {
            0 => {
                let letters = pick(rng, &[1, 127, 128]);
                process.label = Some("ß".repeat(letters.min(127)));
                assert!(runtime.set_label(pid, "ß".repeat(letters)));
            }
            1 if process.names.remove(&name) => assert!(runtime.unregister(name, pid)),
            1 => assert_eq!(runtime.register(&name, pid).is_ok(), process.names.insert(name)),
            2 if process.groups.remove(&name) => {
                assert!(runtime.leave_group(name, pid));
            }
            2 => assert_eq!(runtime.join_group(&name, pid).is_ok(), process.groups.insert(name)),
            3 | 4 if other != pid && process.links.insert(other) => {
                assert!(runtime.link(pid, other));
                self.live.entry(other).or_default().links.insert(pid);
            }
            3 | 4 => {
                runtime.unlink(pid, other);
                process.links.remove(&other);
                self.live.entry(other).or_default().links.remove(&pid);
            }
            5 | 6 if other != pid => {
                process.monitors.insert(runtime.monitor(pid, other).expect("a monitor"), other);
            }
            7 => {
                let monitor = process.monitors.pop_first().map(|(reference, _)| reference);
                let reference = monitor.unwrap_or_else(|| runtime.new_reference());
                assert_eq!(runtime.demonitor(pid, reference), monitor.is_some());
            }
            8 | 9 => {
                process.is_suspended = true;
                assert!(runtime.suspend(pid));
            }
            10 => assert_eq!(runtime.resume(pid), std::mem::take(&mut process.is_suspended)),
            _ if process.mailbox.len() as u64 >= MESSAGES_MAX => {
                self.full += 1;
                assert_eq!(
                    runtime.try_send(pid, vec![]),
                    Err(SendError::MailboxFull),
                    "a send to a full mailbox"
                );
            }
            _ => {
                let bytes = rng.u64(0..=100);
                process.mailbox.push(bytes);
                runtime.try_send(pid, vec![0; bytes as usize]).expect("it is sent");
            }
        }
    }

    fn kill(&mut self, pid: Pid) -> Option<Process> {
        let ended = self.live.remove(&pid)?;
        self.unread += ended.mailbox.len() as u64;

        for other in self.live.values_mut() {
            other.mailbox.extend(other.links.remove(&pid).then_some(0));
            other.mailbox.extend(other.monitors.values().filter(|target| **target == pid).map(|_| 0));
            other.monitors.retain(|_, target| *target != pid);
        }
        Some(ended)
    }

    fn compare_processes(&self, runtime: &Runtime, born: Instant) {
        for (pid, process) in &self.live {
            let info = runtime.process_info(*pid).expect("a snapshot");
            let status = if process.is_suspended { ProcessStatus::Suspended } else { ProcessStatus::Waiting };
            let watchers = self
                .live
                .iter()
                .flat_map(|(watcher, it)| it.monitors.values().filter(|it| *it == pid).map(|_| *watcher));
            let mailbox = (process.mailbox.len() as u64, process.mailbox.iter().sum(), process.handled);

            assert_eq!(
                (info.status, info.trap_exit, info.parent, info.age),
                (status, true, None, born.elapsed())
            );
            assert_eq!(info.label.as_deref(), process.label.as_deref());
            assert_eq!(info.names, Vec::from_iter(process.names.clone()));
            assert_eq!(info.groups, Vec::from_iter(process.groups.clone()));
            assert_eq!(
                runtime.groups_starting_with(&pid.to_string()),
                Vec::from_iter(process.groups.clone()),
                "the groups by prefix"
            );
            assert_eq!(info.links, Vec::from_iter(process.links.clone()));
            assert_eq!(info.monitors, Vec::from_iter(process.monitors.clone()));
            assert_eq!(info.monitored_by, watchers.collect::<Vec<_>>());
            assert_eq!(
                (info.mailbox_depth, info.mailbox_bytes, info.messages_handled),
                mailbox,
                "entries, bytes and handled entries"
            );
        }
    }

    fn compare_totals(&self, runtime: &Runtime, spawned: u64) {
        let stats = runtime.stats();
        let live = self.live.len() as u64;
        let names: BTreeSet<_> =
            self.live.iter().flat_map(|(pid, it)| it.names.iter().map(|name| (name.clone(), *pid))).collect();
        let groups = self.live.values().map(|process| process.groups.len() as u64).sum::<u64>();

        assert_eq!(runtime.processes(), self.live.keys().copied().collect::<Vec<_>>());
        assert_eq!(
            (stats.spawned, stats.live, stats.finished),
            (spawned, live, spawned - live),
            "spawned, live and finished"
        );
        assert_eq!((stats.names, stats.groups), (names.len() as u64, groups), "names and groups");
        assert_eq!(runtime.registered().into_iter().collect::<BTreeSet<_>>(), names);
        assert!((live..=1_000).contains(&stats.polls), "{} polls", stats.polls);
        assert_eq!(
            (stats.dropped_unread, stats.refused_full, stats.refused_no_proc),
            (self.unread, self.full, self.no_proc),
            "unread, refused and undeliverable"
        );
    }
}
