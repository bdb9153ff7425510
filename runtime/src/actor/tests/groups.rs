//! Process groups within one runtime. The cases follow the local ones of OTP's `pg_SUITE`, except those for scopes.

use regatta_proto::id::{Incarnation, Name, Pid, Reference};

use super::world::{Probe, dead, parked};
use crate::actor::{GroupSendReport, JoinGroupError, MailboxLimits, Received, Runtime, SpawnOptions};

fn joined(reference: Reference, pids: &[Pid]) -> Received {
    Received::GroupJoined { reference, group: name(), pids: pids.to_vec() }
}

fn left(reference: Reference, pids: &[Pid]) -> Received {
    Received::GroupLeft { reference, group: name(), pids: pids.to_vec() }
}

fn name() -> Name {
    Name::new("g").expect("a name")
}

#[tokio::test]
async fn a_process_is_a_member_as_many_times_as_it_has_joined() {
    let rt = Runtime::new();
    let (a, b) = (parked(&rt), parked(&rt));
    for pid in [a.pid(), b.pid(), a.pid()] {
        rt.join_group("g", pid).expect("it is alive");
    }
    assert_eq!(rt.group_members("g"), [a.pid(), a.pid(), b.pid()]);
    assert_eq!(rt.local_group_members("g"), rt.group_members("g"));
    assert!(rt.leave_group("g", a.pid()));
    assert_eq!(rt.group_members("g"), [a.pid(), b.pid()]);
    assert!(rt.leave_group("g", a.pid()));
    assert!(!rt.leave_group("g", a.pid()), "it is no member any more");
    assert!(!rt.leave_group("other", a.pid()));
    assert_eq!(rt.which_groups(), [name()]);
    assert!(rt.leave_group("g", b.pid()));
    assert_eq!(rt.which_groups(), [], "a group without members is none");
}

#[tokio::test]
async fn memberships_end_with_the_process() {
    let rt = Runtime::new();
    let (a, b) = (parked(&rt), parked(&rt));
    for pid in [a.pid(), a.pid(), b.pid()] {
        rt.join_group("g", pid).expect("it is alive");
    }
    rt.join_group("h", a.pid()).expect("it is alive");
    a.kill();
    a.join().await;
    assert_eq!(rt.group_members("g"), [b.pid()]);
    assert_eq!(rt.which_groups(), [name()]);
}

#[tokio::test]
async fn only_a_live_local_process_joins_and_only_a_valid_name() {
    let rt = Runtime::new();
    let gone = dead(&rt).await;
    assert_eq!(rt.join_group("g", gone), Err(JoinGroupError::NoProc));
    assert_eq!(rt.join_group("g", Pid::new(Incarnation::from_raw(1), 1)), Err(JoinGroupError::NoProc));
    let a = parked(&rt);
    assert_eq!(rt.join_group("", a.pid()), Err(JoinGroupError::BadName));
    assert_eq!(rt.which_groups(), []);
    assert_eq!(rt.monitor_group(gone, "g"), None);
    assert_eq!(rt.monitor_group(a.pid(), ""), None);
    assert_eq!(rt.send_group("", "x").await, GroupSendReport::default());
}

#[tokio::test]
async fn a_group_monitor_gets_the_members_and_each_change_once() {
    let rt = Runtime::new();
    let mut watcher = Probe::start(&rt);
    let (a, b) = (parked(&rt), parked(&rt));
    rt.join_group("g", a.pid()).expect("it is alive");
    let (watch, members) = rt.monitor_group(watcher.pid(), "g").expect("it is alive");
    assert_eq!(members, [a.pid()]);
    rt.join_group("g", a.pid()).expect("it is alive");
    rt.join_group("g", b.pid()).expect("it is alive");
    rt.join_group("h", b.pid()).expect("it is alive");
    rt.leave_group("g", b.pid());
    a.kill();
    a.join().await;
    let (joined_a, joined_b) = (joined(watch, &[a.pid()]), joined(watch, &[b.pid()]));
    let (left_b, left_a) = (left(watch, &[b.pid()]), left(watch, &[a.pid(), a.pid()]));
    assert_eq!(watcher.all().await, [joined_a, joined_b, left_b, left_a]);
    assert_eq!(rt.which_groups(), [Name::new("h").expect("a name")]);
    // The group is empty now, but still monitored.
    rt.join_group("g", b.pid()).expect("it is alive");
    assert_eq!(watcher.all().await, [joined(watch, &[b.pid()])]);
    assert!(rt.demonitor_group(watcher.pid(), watch));
    assert!(!rt.demonitor_group(watcher.pid(), watch));
    rt.leave_group("g", b.pid());
    assert_eq!(watcher.all().await, []);
}

#[tokio::test]
async fn a_dead_process_monitors_no_group() {
    let rt = Runtime::new();
    let watcher = parked(&rt);
    rt.monitor_group(watcher.pid(), "g").expect("it is alive");
    watcher.kill();
    watcher.join().await;
    let a = parked(&rt);
    rt.join_group("g", a.pid()).expect("it is alive");
    rt.leave_group("g", a.pid());
    assert_eq!(rt.which_groups(), []);
}

#[tokio::test]
async fn a_message_to_a_group_reaches_each_process_once() {
    let rt = Runtime::new();
    let mut members = [Probe::start(&rt), Probe::start(&rt)];
    let mut other = Probe::start(&rt);
    for member in &members {
        rt.join_group("g", member.pid()).expect("it is alive");
    }
    rt.join_group("g", members[0].pid()).expect("it is alive");
    let sent = rt.send_group("g", "all").await;
    assert_eq!(sent, GroupSendReport { processes: 2, nodes: 0, failed: 0 });
    for member in &mut members {
        assert_eq!(member.all().await, [Received::Message("all".into())]);
    }
    assert_eq!(other.all().await, []);
    assert_eq!(rt.send_group("nobody", "x").await, GroupSendReport::default());
}

#[tokio::test]
async fn a_group_send_reports_full_mailboxes() {
    let rt = Runtime::new();
    let limits = MailboxLimits { messages_max: 1, ..MailboxLimits::default() };
    let options = SpawnOptions { mailbox: Some(limits), ..SpawnOptions::default() };
    let small = rt.spawn_with(options, |_| std::future::pending::<()>());
    let large = parked(&rt);
    for pid in [small.pid(), large.pid()] {
        rt.join_group("g", pid).expect("it is alive");
    }
    assert_eq!(rt.send_group("g", "1").await, GroupSendReport { processes: 2, nodes: 0, failed: 0 });
    assert_eq!(rt.send_group("g", "2").await, GroupSendReport { processes: 1, nodes: 0, failed: 1 });
}

#[tokio::test]
async fn a_process_can_join_monitor_send_to_and_leave_a_group() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        let (watch, members) = ctx.monitor_group("g").expect("a name");
        assert_eq!(members, []);
        ctx.join_group("g").expect("it is alive");
        assert_eq!(ctx.recv().await, joined(watch, &[ctx.pid()]));
        ctx.send_group("g", "to myself too").await;
        assert_eq!(ctx.recv().await.message().expect("a message"), "to myself too");
        assert!(ctx.leave_group("g"));
        assert_eq!(ctx.recv().await, left(watch, &[ctx.pid()]));
        assert!(ctx.demonitor_group(watch));
    });
    assert_eq!(process.join().await, crate::ExitReason::Normal);
}
