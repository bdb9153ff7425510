//! The files in `/etc`, `/sys` and `/proc` that describe a machine. Their formats are those of proc(5).
//!
//! Most of the real `/proc` counts what the host does. So a file there is missing unless it is listed here.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::{Disks, inode_texts, layout, socket_tables, wall_time};
use crate::files::Inode;
use crate::traced::calls::{Credentials, RESIDENT_KIB, time_of_calls};
use crate::traced::{CORES, Call, DATA, MEMORY_BYTES, Parts, USER};

const USER_NAME: &str = "regatta";
/// What each process seems to have mapped. The real figure does not repeat.
const MAPPED_KIB: u64 = 256 << 10;
const PAGE_KIB: u64 = 4;

/// The defaults of Linux, except where a server warns about those.
const SETTINGS: [(&str, &str); 12] = [
    ("fs/file-max", "1048576"),
    ("fs/nr_open", "1048576"),
    ("fs/pipe-max-size", "1048576"),
    ("kernel/ngroups_max", "65536"),
    ("kernel/ostype", "Linux"),
    ("kernel/pid_max", "4194304"),
    ("kernel/random/entropy_avail", "256"),
    ("kernel/threads-max", "32768"),
    ("net/core/somaxconn", "4096"),
    ("net/ipv4/ip_local_port_range", "32768\t60999"),
    ("vm/max_map_count", "1048576"),
    ("vm/overcommit_memory", "1"),
];
/// The files of a process that follow from what it has done.
const REAL: [&str; 10] = [
    "auxv",
    "children",
    "cmdline",
    "comm",
    "coredump_filter",
    "environ",
    "exe",
    "limits",
    "mem",
    "oom_score_adj",
];
/// The same for the lines of its `status`.
const REAL_STATUS: [&str; 9] =
    ["Name", "Umask", "Tgid", "Pid", "PPid", "Threads", "SigBlk", "SigIgn", "SigCgt"];

/// What a program finds at a path in `/proc`.
pub(super) enum ProcFile {
    Real,
    Text(String),
}

/// By their names. No name is looked up anywhere but in these files.
pub(super) fn in_etc(host_name: &str, hosts: &str) -> [(&'static str, String); 6] {
    let users = format!(
        "root:x:0:0::/root:/bin/sh\n{USER_NAME}:x:{USER}:{USER}::/tmp:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n"
    );
    [
        ("group", format!("root:x:0:\n{USER_NAME}:x:{USER}:\nnogroup:x:65534:\n")),
        ("hostname", format!("{host_name}\n")),
        ("hosts", hosts.to_owned()),
        ("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n".to_owned()),
        ("passwd", users),
        ("resolv.conf", String::new()),
    ]
}

/// By their paths within `/sys`.
pub(super) fn in_sys() -> impl Iterator<Item = (String, String)> {
    let lists = ["online", "possible", "present"].map(|name| (name.to_owned(), format!("0-{}\n", CORES - 1)));
    let cores = (0..CORES).map(|core| (format!("cpu{core}/online"), "1\n".to_owned()));
    lists.into_iter().chain(cores).map(|(name, text)| (format!("devices/system/cpu/{name}"), text))
}

/// For the resolved path of a regular file. `None` if the program must not see it.
pub(super) fn in_proc(call: &mut Call<'_>, parts: &mut Parts, path: &Path) -> Option<ProcFile> {
    let within = path.strip_prefix("/proc").ok()?.to_str()?;
    let is_of_process = within.starts_with(|first: char| first.is_ascii_digit());
    // `/proc/net` is a link into the folder of the caller.
    if is_of_process && path.parent()?.ends_with("net") {
        return match path.file_name()?.to_str()? {
            "dev" => Some(ProcFile::Text(devices())),
            "arp" | "if_inet6" | "route" | "ipv6_route" => Some(ProcFile::Real),
            name => socket_tables::named(call, parts, name).map(ProcFile::Text),
        };
    }
    let disks = &parts.files;
    if is_of_process {
        return of_process(call, disks, path);
    }

    let since_boot = Duration::from_nanos(call.now_ns() + call.uptime_offset_ns(call.machine));
    Some(ProcFile::Text(match within {
        "cgroups" => "#subsys_name\thierarchy\tnum_cgroups\tenabled\n".to_owned(),
        "cpuinfo" => (0..CORES).map(processor).collect(),
        "filesystems" => "nodev\tproc\nnodev\ttmpfs\n\text4\n".to_owned(),
        "loadavg" => "0.00 0.00 0.00 1/1 1\n".to_owned(),
        "meminfo" => memory(),
        "stat" => activity(since_boot, call.wall(call.machine)),
        "uptime" => format!("{0:.2} {0:.2}\n", since_boot.as_secs_f64()),
        "sys/kernel/hostname" | "sys/kernel/cap_last_cap" | "version" => return Some(ProcFile::Real),
        "sys/kernel/random/uuid" => random_id(call),
        "sys/kernel/random/boot_id" => disks.root(call).boot_id.get_or_init(|| random_id(call)).clone(),
        _ => format!("{}\n", SETTINGS.iter().find(|(name, _)| within.strip_prefix("sys/") == Some(name))?.1),
    }))
}

fn of_process(call: &Call<'_>, disks: &Disks, path: &Path) -> Option<ProcFile> {
    let name = path.file_name()?.to_str()?;
    let real =
        || Some(String::from_utf8_lossy(&fs::read(disks.root(call).at(path).path()).ok()?).into_owned());
    // The tracer has forgotten a zombie.
    let pid = path.iter().nth(2)?.to_str()?.parse().ok()?;
    let main = call.find_thread(call.machine, pid).map(|thread| call.thread(thread));
    let id = main.map(|thread| thread.process);
    let process = id.map(|id| call.process(id));
    // To the kernel, each living process is stopped by its tracer.
    let state = |is_zombie| match process {
        _ if is_zombie => "Z (zombie)",
        _ if id == Some(call.process) => "R (running)",
        Some(process) if process.signals.is_stopped => "T (stopped)",
        _ => "S (sleeping)",
    };
    // In the folder `task`, that is a thread.
    let tid = path.parent()?.file_name()?.to_str()?.parse().unwrap_or(pid);

    Some(ProcFile::Text(match name {
        "cgroup" => "0::/\n".to_owned(),
        "maps" => inode_texts::mappings(call, disks, &real()?),
        "mountinfo" | "mounts" => mounts(call, disks, name == "mountinfo"),
        "stat" => figures(&real()?, state, &Own::of(call, path, tid))?,
        "statm" => format!("{} {1} 0 0 0 {1} 0\n", MAPPED_KIB / PAGE_KIB, RESIDENT_KIB / PAGE_KIB),
        "status" => status(&real()?, state, main.map_or(call.credentials(), |it| &it.credentials)),
        _ => return REAL.contains(&name).then_some(ProcFile::Real),
    }))
}

/// What the tracer keeps of a thread or a process in place of Linux. For a zombie, only the start is left.
#[derive(Default)]
struct Own {
    started: Duration,
    used: Duration,
    used_by_children: Duration,
    nice: i32,
}

impl Own {
    fn of(call: &Call<'_>, path: &Path, tid: i32) -> Self {
        let started = Duration::from_nanos(call.start_ns(call.machine, tid));
        let Some(thread) = call.find_thread(call.machine, tid).map(|id| call.thread(id)) else {
            return Self { started, ..Self::default() };
        };
        let process = call.process(thread.process);
        let is_of_thread = path.iter().any(|part| part == "task");
        Self {
            started,
            used: time_of_calls(if is_of_thread { thread.calls } else { process.calls }),
            used_by_children: time_of_calls(process.calls_of_children),
            nice: thread.scheduling.nice,
        }
    }
}

/// The file `stat` of a process, with its fields numbered as in proc_pid_stat(5).
fn figures(real: &str, state: impl Fn(bool) -> &'static str, own: &Own) -> Option<String> {
    let hundredths = |time: Duration| (time.as_millis() / 10).to_string();
    let (start, fields) = real.rsplit_once(") ")?;
    let fields = (3..).zip(fields.split_whitespace()).map(|(number, field)| match number {
        3 => state(field == "Z")[..1].to_owned(),
        // Relatives, threads, and the places of code, stack and arguments.
        4..=8 | 20 | 26..=28 | 38 | 45..=52 => field.to_owned(),
        14 => hundredths(own.used),
        16 => hundredths(own.used_by_children),
        18 => (20 + own.nice).to_string(),
        19 => own.nice.to_string(),
        22 => hundredths(own.started),
        23 => (MAPPED_KIB << 10).to_string(),
        24 => (RESIDENT_KIB / PAGE_KIB).to_string(),
        _ => "0".to_owned(),
    });
    Some(format!("{start}) {}\n", fields.collect::<Vec<_>>().join(" ")))
}

fn status(real: &str, state: impl Fn(bool) -> &'static str, credentials: &Credentials) -> String {
    let line = |line: &str| {
        let (name, value) = line.split_once(":\t")?;
        let value = match name {
            "State" => state(value.starts_with('Z')).to_owned(),
            "Uid" | "Gid" => {
                let ids = if name == "Uid" { credentials.users } else { credentials.groups };
                format!("{0}\t{1}\t{2}\t{1}", ids.real, ids.effective, ids.saved)
            }
            "CapPrm" | "CapEff" => format!("{:016x}", credentials.capabilities()),
            "VmPeak" | "VmSize" => format!("{MAPPED_KIB:8} kB"),
            "VmHWM" | "VmRSS" | "RssAnon" | "VmData" => format!("{RESIDENT_KIB:8} kB"),
            "TracerPid" | "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => "0".to_owned(),
            "Cpus_allowed_list" => format!("0-{}", CORES - 1),
            _ => REAL_STATUS.contains(&name).then(|| value.to_owned())?,
        };
        Some(format!("{name}:\t{value}\n"))
    };
    real.lines().filter_map(line).collect()
}

fn mounts(call: &Call<'_>, disks: &Disks, has_details: bool) -> String {
    let devices = &disks.root(call).devices;
    let all = [
        ("/", devices.root, "ext4", if layout(call).container.is_some() { "rw" } else { "ro" }),
        ("/proc", devices.proc, "proc", "rw"),
        ("/dev/shm", devices.shared_memory, "tmpfs", "rw"),
        (DATA, devices.data, "ext4", "rw"),
        ("/tmp", devices.data, "ext4", "rw"),
        ("/run", devices.data, "ext4", "rw"),
    ];
    let line = |(id, (path, device, kind, access))| {
        if !has_details {
            return format!("{kind} {path} {kind} {access},noatime 0 0\n");
        }
        let minor =
            disks.files.show(|shown| shown.file(Inode { device, number: 0 }, 1, wall_time(call)).device);
        format!("{id} 1 0:{minor} / {path} {access},noatime - {kind} {kind} {access}\n")
    };
    (1..).zip(all).map(line).collect()
}

/// No packet passes the real interfaces, and the model counts none.
fn devices() -> String {
    let head = "Inter-|   Receive                                                |  Transmit\n \
        face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed\n";
    head.to_owned() + &["lo", "eth0"].map(|name| format!("{name:>6}:{}\n", "       0".repeat(16))).concat()
}

/// It names only the features that each x86-64 has.
fn processor(core: usize) -> String {
    format!(
        "processor\t: {core}\nmodel name\t: Simulated processor\ncpu MHz\t\t: 2000.000\nphysical id\t: 0\n\
         siblings\t: {CORES}\ncore id\t\t: {core}\ncpu cores\t: {CORES}\nflags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 lm\n\n"
    )
}

fn memory() -> String {
    let total = MEMORY_BYTES >> 10;
    let sizes =
        [("MemTotal", total), ("MemFree", total / 2), ("MemAvailable", total / 2), ("Hugepagesize", 2048)];
    let unused =
        ["Buffers", "Cached", "Active", "Inactive", "SwapTotal", "SwapFree", "Shmem"].map(|name| (name, 0));
    sizes.into_iter().chain(unused).map(|(name, kib)| format!("{name}: {kib:12} kB\n")).collect()
}

/// Computing takes no virtual time, so each core has always been idle.
fn activity(since_boot: Duration, wall: Duration) -> String {
    // In hundredths of a second.
    let idle = since_boot.as_millis() as usize / 10;
    let line = |name: String, idle: usize| format!("cpu{name} 0 0 0 {idle} 0 0 0 0 0 0\n");
    let cores: String = (0..CORES).map(|core| line(core.to_string(), idle)).collect();
    let booted = wall.saturating_sub(since_boot).as_secs();
    format!(
        "{}{cores}intr 0\nctxt 0\nbtime {booted}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n",
        line(" ".to_owned(), idle * CORES)
    )
}

/// A UUID of version 4.
fn random_id(call: &mut Call<'_>) -> String {
    let mut bytes = [0; 16];
    call.fill_random(&mut bytes);
    let hex = format!("{:032x}", u128::from_le_bytes(bytes));
    format!("{}-{}-4{}-8{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
