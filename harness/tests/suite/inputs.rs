//! A run gets the arguments that its file gives, and nothing from its host.

use std::backtrace::Backtrace;
use std::ffi::CStr;
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
use serde_json::Value;

use crate::{Project, ended};

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("delayer", |_, setup| async move {
        let unit = setup.text("unit").unwrap_or("ms");
        setup.report_state(&format!("{} {unit}", setup.number("delay_ms", 7)), true);
    });
    behaviours.add("host-reader", read_host);
}

/// Logs what libraries commonly learn of their host, so that it is in the digest.
async fn read_host(_: Inbox, setup: Setup) {
    let mut name = [0_u8; 64];
    let mut entropy = [0_u8; 8];
    let mut now = libc::timeval { tv_sec: 0, tv_usec: 0 };
    // SAFETY: each call gets room for its result.
    let seconds = unsafe {
        libc::gethostname(name.as_mut_ptr().cast(), name.len());
        libc::getentropy(entropy.as_mut_ptr().cast(), entropy.len());
        libc::gettimeofday(&raw mut now, std::ptr::null_mut());
        libc::time(std::ptr::null_mut())
    };
    assert_eq!(CStr::from_bytes_until_nul(&name).expect("it ends").to_bytes(), setup.node.as_bytes());
    let simulated = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later").as_secs();
    assert_eq!([seconds, now.tv_sec], [simulated.cast_signed(); 2]);

    let cores = std::thread::available_parallelism();
    let backtrace = Backtrace::capture().status();
    tracing::info!(?cores, ?backtrace, ?entropy, zone = ?std::env::var("TZ"), folder = ?setup.data_path());
}

pub(crate) fn an_argument_is_read_as_it_was_meant_or_the_report_names_its_key() {
    let run = |args: &str, read: &str, world: &str, code| {
        let project = Project::with_text(&format!(
            "worlds = ['{world}']
             node = [{{ name = 'n' }}]
             process = [{{ on = 'n', behaviour = 'delayer', args = {{ {args} }} }}]
             step = [{{ await = \"'{read}' in nodes[0].states\", within = '20s' }}]"
        ));
        project.suite("regatta run", code)
    };

    for value in ["500", "'500'", "5e2", "500.0"] {
        let text = run(&format!("delay_ms = {value}, read_directly = 1"), "500 ms", "sim", 0);
        assert!(!text.contains("args."), "{text}");
    }
    for (value, world) in [("-1", "sim"), ("0.5", "sim"), ("\"500ms\"", "sim"), ("\"500ms\"", "process")] {
        let text = run(&format!("delay_ms = {value}"), "7 ms", world, 2);
        assert!(
            text.contains(&format!("`args.delay_ms` is {value}, but is read as a whole number")),
            "{text}"
        );
    }
    for (args, code, note) in [
        ("delay_ms = 'auto'", 0, "`args.delay_ms` is \"auto\", but is read as a whole number"),
        ("unit = 1000", 0, "`args.unit` is 1000, but is read as a text"),
        ("dealy_ms = 500", 2, "`delayer` has not asked for `args.dealy_ms`; did you mean `delay_ms`?"),
    ] {
        let text = run(args, "7 ms", "sim", code);
        assert!(text.contains(note), "{text}");
    }
}

pub(crate) fn a_digest_is_the_same_on_a_host_with_other_cores_variables_and_folders() {
    let keys = "worlds = ['sim']
        process = [{ on = 'n', behaviour = 'host-reader' }]
        expect = [{ id = 'simulated', history = 'no-panic' }]";
    let project = Project::with(&[("a/it", keys)]);
    let digest = |variables: &[(&str, &str)]| {
        ended(project.command("regatta run --json run.json").envs(variables.iter().copied()), 0);
        let json = fs::read(project.0.path().join("run.json")).expect("it is written");
        let document: Value = serde_json::from_slice(&json).expect("it is JSON");
        document["scenarios"][0]["digest"].as_str().expect("a digest").to_owned()
    };
    let here = digest(&[("RUST_BACKTRACE", "0")]);

    let folder = project.0.path().to_str().expect("it is text");
    let on_one_core = || {
        // The suite inherits this from the thread that starts it.
        #[cfg(target_os = "linux")]
        {
            let mut core = rustix::thread::CpuSet::new();
            core.set(rustix::thread::sched_getcpu());
            rustix::thread::sched_setaffinity(None, &core).expect("the thread runs there");
        }
        digest(&[("RUST_BACKTRACE", "1"), ("TZ", "Asia/Tokyo"), ("TMPDIR", folder)])
    };
    assert_eq!(std::thread::scope(|scope| scope.spawn(on_one_core).join()).expect("it passes"), here);

    let text = ended(project.command("regatta run").env("RUST_LOG", "shop=loud"), 0);
    assert!(text.contains("`RUST_LOG` is ignored"), "{text}");
}
