//! Processes are related, suspended and killed from outside, and each snapshot and counter is compared.

use std::collections::{BTreeMap, BTreeSet};

use regatta::actor::{MailboxLimits, ProcessStatus, SendError};
use regatta::{ExitReason, Name, Pid, Reference, Runtime};
use tokio::time::Instant;

use crate::dice::Dice;
use crate::drills::lab::{Lab, Log, Recorder};
use crate::drills::support::{Checked, expect, expect_some, expect_within, settle};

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

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let exits = Log::default();
    let log = exits.clone();
    let limits = MailboxLimits { messages_max: MESSAGES_MAX, ..MailboxLimits::default() };
    let runtime = lab.runtime().mailbox(limits).on_abnormal_exit(move |exit| log.push(exit.clone())).build();
    settle().await;

    let born = Instant::now();
    let pids: Vec<_> = (0..5).map(|_| Recorder::start(&runtime).pid).collect();
    let mut expected =
        Expected { live: pids.iter().map(|pid| (*pid, Process::default())).collect(), ..Expected::default() };

    for _ in 0..80 {
        let pid = dice.pick(&pids);
        if dice.happens(0.04) {
            let ended = expected.kill(pid);
            expect("`kill`", runtime.kill(pid), ended.is_some())?;
            settle().await;
            let reported = exits.take().pop().map(|exit| (exit.pid, exit.names, exit.reason));
            expect(
                "the reported exit",
                reported,
                ended.map(|it| (pid, Vec::from_iter(it.names), ExitReason::Killed)),
            )?;
        } else {
            expected.act(&mut dice, &runtime, pid)?;
            settle().await;
        }

        for process in expected.live.values_mut().filter(|process| !process.is_suspended) {
            process.handled += std::mem::take(&mut process.mailbox).len() as u64;
        }
        expected.compare_processes(&runtime, born)?;
        expected.compare_totals(&runtime, pids.len() as u64)?;

        let max = dice.within(1..=3) as usize;
        let page: Vec<_> = runtime.process_infos(pid.serial(), max).iter().map(|info| info.pid).collect();
        expect("a page", page, expected.live.keys().copied().filter(|it| *it > pid).take(max).collect())?;
    }
    Ok(())
}

impl Expected {
    fn act(&mut self, dice: &mut Dice, runtime: &Runtime, pid: Pid) -> Checked {
        let live: Vec<_> = self.live.keys().copied().collect();
        let Some(process) = self.live.get_mut(&pid) else {
            self.no_proc += 1;
            let found = [
                runtime.is_alive(pid),
                runtime.suspend(pid),
                runtime.set_label(pid, "a"),
                runtime.link(pid, pid),
            ];
            expect("acts on a process that has ended", found, [false; 4])?;
            return expect("a send to it", runtime.try_send(pid, vec![]), Err(SendError::NoProc));
        };
        let other = dice.pick(&live);
        let name = Name::new(format!("{pid}/{}", dice.below(2)))?;

        match dice.below(14) {
            0 => {
                let letters = dice.pick(&[1, 127, 128]);
                process.label = Some("ß".repeat(letters.min(127)));
                expect("`set_label`", runtime.set_label(pid, "ß".repeat(letters)), true)?;
            }
            1 if process.names.remove(&name) => expect("`unregister`", runtime.unregister(name, pid), true)?,
            1 => expect("`register`", runtime.register(&name, pid).is_ok(), process.names.insert(name))?,
            2 if process.groups.remove(&name) => {
                expect("`leave_group`", runtime.leave_group(name, pid), true)?;
            }
            2 => expect("`join_group`", runtime.join_group(&name, pid).is_ok(), process.groups.insert(name))?,
            3 | 4 if other != pid && process.links.insert(other) => {
                expect("`link`", runtime.link(pid, other), true)?;
                self.live.entry(other).or_default().links.insert(pid);
            }
            3 | 4 => {
                runtime.unlink(pid, other);
                process.links.remove(&other);
                self.live.entry(other).or_default().links.remove(&pid);
            }
            5 | 6 if other != pid => {
                process.monitors.insert(expect_some("a monitor", runtime.monitor(pid, other))?, other);
            }
            7 => {
                let monitor = process.monitors.pop_first().map(|(reference, _)| reference);
                let reference = monitor.unwrap_or_else(|| runtime.new_reference());
                expect("`demonitor`", runtime.demonitor(pid, reference), monitor.is_some())?;
            }
            8 | 9 => {
                process.is_suspended = true;
                expect("`suspend`", runtime.suspend(pid), true)?;
            }
            10 => expect("`resume`", runtime.resume(pid), std::mem::take(&mut process.is_suspended))?,
            _ if process.mailbox.len() as u64 >= MESSAGES_MAX => {
                self.full += 1;
                expect(
                    "a send to a full mailbox",
                    runtime.try_send(pid, vec![]),
                    Err(SendError::MailboxFull),
                )?;
            }
            _ => {
                let bytes = dice.within(0..=100);
                process.mailbox.push(bytes);
                runtime.try_send(pid, vec![0; bytes as usize])?;
            }
        }
        Ok(())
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

    fn compare_processes(&self, runtime: &Runtime, born: Instant) -> Checked {
        for (pid, process) in &self.live {
            let info = expect_some("a snapshot", runtime.process_info(*pid))?;
            let status = if process.is_suspended { ProcessStatus::Suspended } else { ProcessStatus::Waiting };
            let watchers = self
                .live
                .iter()
                .flat_map(|(watcher, it)| it.monitors.values().filter(|it| *it == pid).map(|_| *watcher));
            let mailbox = (process.mailbox.len() as u64, process.mailbox.iter().sum(), process.handled);

            expect(
                "the state",
                (info.status, info.trap_exit, info.parent, info.age),
                (status, true, None, born.elapsed()),
            )?;
            expect("the label", info.label.as_deref(), process.label.as_deref())?;
            expect("the names", info.names, Vec::from_iter(process.names.clone()))?;
            expect("the groups", info.groups, Vec::from_iter(process.groups.clone()))?;
            expect(
                "the groups by prefix",
                runtime.groups_starting_with(&pid.to_string()),
                Vec::from_iter(process.groups.clone()),
            )?;
            expect("the links", info.links, Vec::from_iter(process.links.clone()))?;
            expect("the monitors", info.monitors, Vec::from_iter(process.monitors.clone()))?;
            expect("the watchers", info.monitored_by, watchers.collect())?;
            expect(
                "entries, bytes and handled entries",
                (info.mailbox_depth, info.mailbox_bytes, info.messages_handled),
                mailbox,
            )?;
        }
        Ok(())
    }

    fn compare_totals(&self, runtime: &Runtime, spawned: u64) -> Checked {
        let stats = runtime.stats();
        let live = self.live.len() as u64;
        let names: BTreeSet<_> =
            self.live.iter().flat_map(|(pid, it)| it.names.iter().map(|name| (name.clone(), *pid))).collect();
        let groups = self.live.values().map(|process| process.groups.len() as u64).sum();

        expect("the processes", runtime.processes(), self.live.keys().copied().collect())?;
        expect(
            "spawned, live and finished",
            (stats.spawned, stats.live, stats.finished),
            (spawned, live, spawned - live),
        )?;
        expect("names and groups", (stats.names, stats.groups), (names.len() as u64, groups))?;
        expect("`registered`", runtime.registered().into_iter().collect(), names)?;
        expect_within("the polls", stats.polls, live..=1_000)?;
        expect(
            "unread, refused and undeliverable",
            (stats.dropped_unread, stats.refused_full, stats.refused_no_proc),
            (self.unread, self.full, self.no_proc),
        )
    }
}
