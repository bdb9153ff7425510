//! Services that expect a program of their own: for their panic hook, their `static`s and the end of their `main`.

use std::cell::Cell;
use std::io;
use std::net::UdpSocket;
use std::panic::{set_hook, take_hook};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};

use super::{EXPLAINED, UNTIL_DONE, recorded};
use crate::Project;

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_program("hooked thread", |setup| {
        let worker = setup.clone();
        _ = thread::spawn(move || hook_and_panic(&worker)).join();
        setup.report_state("done", true);
    });
    behaviours.add_service("hooked task", async |setup| {
        let worker = setup.clone();
        _ = tokio::spawn(async move { hook_and_panic(&worker) }).await;
        setup.report_state("done", true);
        io::Result::Ok(())
    });
    behaviours.add_program("early main", early_main);
    behaviours.add_main("early async main", async |setup| setup.report_state("done", true));
    behaviours.add_program("with a static", with_static);
}

fn hook_and_panic(setup: &Setup) {
    let logger = setup.clone();
    let log = move || logger.record("note", &"the service's hook has run");
    match way(setup) {
        "harmless" => return set_hook(Box::new(move |_| log())),
        "replaces" => {
            set_hook(Box::new(|_| ()));
            drop(take_hook());
            set_hook(Box::new(move |_| log()));
        }
        "chains" => {
            let before = take_hook();
            set_hook(Box::new(move |info| {
                log();
                before(info);
            }));
        }
        _ => {
            std::mem::forget(take_hook());
            set_hook(Box::new(move |_| log()));
        }
    }
    if matches!(way(setup), "chains" | "keeps") {
        std::net::TcpListener::bind(setup.host().port(0)).expect("a free port");
    }
    panic!("the worker has a bug");
}

fn early_main(setup: Setup) -> io::Result<()> {
    let socket = UdpSocket::bind(setup.host().port(0))?;
    let joins = way(&setup) == "joins";
    let is_idle = way(&setup) == "idle";
    // The sender is dropped only when this thread ends, after the harness has seen the function return.
    thread_local!(static ALIVE: Cell<Option<mpsc::Sender<()>>> = const { Cell::new(None) });
    let (alive, ended) = mpsc::channel();
    ALIVE.set((!joins).then_some(alive));

    let server = thread::spawn(move || {
        _ = ended.recv();
        if !is_idle {
            socket.send_to(b"an answer", socket.local_addr()?)?;
        }
        setup.report_state("done", true);
        Ok(())
    });
    if joins { server.join().expect("no panic") } else { Ok(()) }
}

fn with_static(setup: Setup) -> io::Result<()> {
    static IS_OPEN: AtomicBool = AtomicBool::new(false);
    match (way(&setup), IS_OPEN.swap(true, SeqCst)) {
        ("panics", true) => panic!("it is set already"),
        ("refuses", true) | ("fails at once", false) => Err(io::Error::other("it does not open")),
        ("recovers badly", true) => Err(io::Error::other("it does not open: torn record")),
        ("fails later", true) => {
            thread::sleep(Duration::from_secs(5));
            panic!("an ordinary bug")
        }
        _ => Ok(()),
    }
}

pub(super) fn way(setup: &Setup) -> &str {
    setup.text("way").expect("the file has it")
}

pub(super) fn project(behaviour: &str, way: &str, keys: &str) -> Project {
    let threads = behaviour != "hooked task";
    let args = if way.is_empty() { String::new() } else { format!(", args = {{ way = '{way}' }}") };
    Project::with_text(&format!(
        "worlds = ['sim', 'inproc', 'process']\nnode = [{{ name = 'n', cluster = false, threads = {threads} }}]\n\
         process = [{{ on = 'n', behaviour = '{behaviour}'{args} }}]\n\
         expect = [{{ id = 'calm', history = 'no-panic' }}]\n{keys}"
    ))
}

pub(crate) fn a_panic_counts_once_in_every_world_although_the_service_has_a_hook() {
    for (behaviour, world) in [
        ("hooked thread", "sim"),
        ("hooked thread", "process"),
        ("hooked task", "sim"),
        ("hooked task", "inproc"),
        ("hooked task", "process"),
    ] {
        let run = format!("{EXPLAINED} --world {world}");
        for way in ["replaces", "chains", "keeps"] {
            let project = project(behaviour, way, UNTIL_DONE);
            let output = project.suite(&run, 1);
            assert!(output.contains("no task panics with \"the worker has a bug\""), "{way}: {output}");
            assert_eq!(recorded(&project, world, "note"), ["the service's hook has run"], "{way}: {output}");

            let events = project.0.path().join(format!("out/a-it@{world}-1/events.jsonl"));
            let events = std::fs::read_to_string(events).expect("it is written");
            assert_eq!(events.matches("TaskPanicked").count(), 1, "{way}: {events}");
        }
        for (way, is_named) in [("harmless", false), ("hides", true)] {
            let output = project(behaviour, way, UNTIL_DONE).suite(&run, 0);
            assert_eq!(output.contains("has called `panic::take_hook`"), is_named, "{way}: {output}");
        }
    }
}

pub(crate) fn a_run_is_invalid_if_threads_serve_after_their_main_has_returned() {
    let invalid = regatta_scenario::exit::INVALID.into();
    for world in ["sim", "process"] {
        let run = |behaviour, way, code| {
            project(behaviour, way, UNTIL_DONE).suite(&format!("regatta run --world {world}"), code)
        };
        let output = run("early main", "serves", invalid);
        assert!(
            output.contains("its threads went on serving") && output.contains("join those threads"),
            "{output}"
        );
        for output in [run("early main", "idle", 0), run("early async main", "", 0)] {
            assert!(output.contains("has returned, which would end its program"), "{output}");
        }
        assert!(!run("early main", "joins", 0).contains("has returned"));
    }
}

pub(crate) fn a_failure_at_the_second_start_names_a_static_as_its_likely_cause() {
    let steps = "step = [{ sleep = '1s' }, { restart = { node = 'n' } }, { sleep = '9s' }]";
    for (way, is_named) in [
        ("panics", true),
        ("refuses", true),
        ("fails at once", false),
        ("fails later", false),
        ("recovers badly", false),
    ] {
        let output = project("with a static", way, steps).suite("regatta run", 1);
        let parts = ["the likely cause is a `static`", "`--world process`"];
        assert_eq!(parts.map(|part| output.contains(part)), [is_named; 2], "{way}: {output}");
    }
}
