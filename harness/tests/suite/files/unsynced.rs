//! However a file gets its bytes and its name, a power cut can lose what was not synced, and nothing else.

use std::collections::BTreeSet;
use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};

use super::{NODE, POWER_CUT, found};
use crate::Project;

/// Each way leaves this text in a file of its own name. Before that, some of the files have `OLD`, which is synced.
const NEW: &str = "new";
const OLD: &str = "old";
const SYNC_EVERY: Duration = Duration::from_millis(10);

/// These are right if they sync.
const ARRIVALS: [&str; 12] = [
    "moved",
    "linked",
    "unnamed",
    "folder",
    "stdio",
    "rewritten",
    "dsync",
    "mapped",
    "large",
    "returned",
    "linked-back",
    "displaced",
];
/// These empty the only copy, and fill it again.
const TRUNCATIONS: [&str; 5] = ["once-copied", "copied-over", "by-path", "fopen", "creat"];

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_service("ways", async |setup| {
        write_in_all_ways(&setup)?;
        std::future::pending::<io::Result<()>>().await
    });
    behaviours.add_service("stages", async |setup| {
        let (draft, path) = (setup.shared_path().join("draft"), setup.data_path().join("staged"));
        if setup.starts_before() > 0 {
            setup.record("found", &if fs::read(&path)? == NEW.as_bytes() { "kept" } else { "lost" });
        }
        fs::write(&draft, NEW)?;
        tokio::time::sleep(2 * SYNC_EVERY).await;
        fs::rename(draft, path)?;
        File::open(setup.data_path())?.sync_all()?;
        std::future::pending::<io::Result<()>>().await
    });
    behaviours.add_service("syncs-all", async |setup| -> io::Result<()> {
        loop {
            tokio::time::sleep(SYNC_EVERY).await;
            if setup.shared_path().join("draft").exists() {
                rustix::fs::sync();
            }
        }
    });
}

pub(crate) fn a_sync_of_all_files_covers_only_what_its_own_node_has_staged() {
    for (syncer, is_lost) in [("n", false), ("other", true)] {
        let project = Project::with_text(&format!(
            "worlds = ['sim']\nnode = [{{ name = 'n', cluster = false }}, {{ name = 'other', cluster = false }}]\n\
             process = [{{ on = 'n', behaviour = 'stages' }}, {{ on = '{syncer}', behaviour = 'syncs-all' }}]\n\
             step = [{} {{ sleep = '50ms' }}]\nexpect = [{{ id = 'found', history = 'found' }}]",
            format!("{{ sleep = '50ms' }}, {POWER_CUT},").repeat(10)
        ));
        let left = found(&project, 1);
        assert!(left.split('|').count() == 10 && left.contains("lost") == is_lost, "{syncer}: {left}");
    }
}

pub(crate) fn a_file_that_arrives_or_is_refilled_keeps_only_what_was_synced() {
    let left_by_cuts = |syncs: u8| {
        let project = Project::with_text(&format!(
            "{NODE}\nfile_system = 'posix'\nprocess = [{{ on = 'n', behaviour = 'ways', args = {{ syncs = {syncs} }} }}]\n\
             step = [{} {{ sleep = '50ms' }}]\nexpect = [{{ id = 'found', history = 'found' }}]",
            format!("{{ sleep = '50ms' }}, {POWER_CUT},").repeat(if syncs == 1 { 10 } else { 80 })
        ));
        found(&project, 1).split('|').map(str::to_owned).collect::<BTreeSet<_>>()
    };

    let all = ARRIVALS.iter().chain(&TRUNCATIONS);
    assert_eq!(left_by_cuts(1), all.clone().map(|way| format!("{way}={NEW}")).collect());

    let left = left_by_cuts(0);
    for way in all {
        let worst = if *way == "rewritten" { OLD } else { "" };
        assert!(left.contains(&format!("{way}={worst}")), "{way}: {left:?}");
    }
}

/// Records each new result of a cut, and writes all files anew.
fn write_in_all_ways(setup: &Setup) -> io::Result<()> {
    let data = setup.data_path();
    let syncs = setup.number("syncs", 1) == 1;
    let seen = setup.shared::<std::sync::Mutex<BTreeSet<String>>>();
    for way in ARRIVALS.into_iter().chain(TRUNCATIONS) {
        let path = data.join(way);
        if setup.starts_before() > 0 {
            let bytes = fs::read(if path.is_dir() { path.join("inner") } else { path.clone() })?;
            let left = format!(
                "{way}={}",
                String::from_utf8_lossy(&bytes[..bytes.len().min(NEW.len())]).replace('\0', "0")
            );
            if seen.lock().expect("no panic").insert(left.clone()) {
                setup.record("found", &left);
            }
            fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path))?;
        }

        let draft = setup.shared_path().join(format!("{way}-{}", setup.starts_before()));
        if ARRIVALS.contains(&way) {
            arrive(way, &draft, &path, syncs)?;
        } else {
            refill(way, &draft, &path, syncs)?;
        }
    }
    File::open(data)?.sync_all()
}

fn arrive(way: &str, draft: &Path, path: &Path, syncs: bool) -> io::Result<()> {
    let sync = |path: &Path| if syncs { File::open(path)?.sync_all() } else { Ok(()) };
    let fill = |path: &Path| fs::write(path, NEW).and_then(|()| sync(path));
    match way {
        "linked" => return fill(draft).and_then(|()| fs::hard_link(draft, path)),
        #[cfg(target_os = "linux")]
        "unnamed" => {
            use rustix::fs::{AtFlags, CWD, linkat};
            let mut file =
                File::options().write(true).custom_flags(libc::O_TMPFILE).open(path.with_file_name(""))?;
            file.write_all(NEW.as_bytes())?;
            let link = format!("/proc/self/fd/{}", file.as_raw_fd());
            sync(link.as_ref())?;
            return Ok(linkat(CWD, link, CWD, path, AtFlags::SYMLINK_FOLLOW)?);
        }
        "folder" => fs::create_dir(draft).and_then(|()| fill(&draft.join("inner")))?,
        "stdio" => write_with_stdio(draft).and_then(|()| sync(draft))?,
        "rewritten" => {
            fs::write(draft, OLD)?;
            File::open(draft)?.sync_all()?;
            File::options().write(true).open(draft)?.write_all(NEW.as_bytes())?;
            sync(draft)?;
        }
        "dsync" => {
            let flags = if syncs { libc::O_DSYNC } else { 0 };
            File::options()
                .write(true)
                .create_new(true)
                .custom_flags(flags)
                .open(draft)?
                .write_all(NEW.as_bytes())?;
        }
        "mapped" => write_to_memory(draft, syncs)?,
        // It is too long for the harness to copy it at its sync.
        "large" => {
            fs::write(draft, NEW)?;
            File::options().write(true).open(draft)?.set_len((1 << 20) + 1)?;
            sync(draft)?;
        }
        "returned" => fill(path).and_then(|()| fs::rename(path, draft))?,
        "linked-back" | "displaced" => {
            fs::write(path, NEW)?;
            fs::hard_link(path, draft)?;
            sync(path)?;
            if way == "displaced" {
                let other = path.with_extension("other");
                fs::write(&other, "").and_then(|()| fs::rename(other, path))?;
            } else {
                fs::remove_file(path)?;
            }
        }
        _ => fill(draft)?,
    }
    fs::rename(draft, path)
}

fn refill(way: &str, source: &Path, path: &Path, syncs: bool) -> io::Result<()> {
    fs::write(source, OLD)?;
    fs::copy(source, path)?;
    File::open(path)?.sync_all()?;
    // The model is behind the file when the truncation comes.
    io::copy(&mut File::open(source)?, &mut File::options().write(true).open(path)?)?;

    let name = CString::new(path.as_os_str().as_bytes())?;
    match way {
        "copied-over" => _ = fs::write(source, NEW).and_then(|()| fs::copy(source, path))?,
        "by-path" => {
            // SAFETY: the name ends with a zero.
            assert_eq!(unsafe { libc::truncate(name.as_ptr(), 0) }, 0);
            File::options().append(true).open(path)?.write_all(NEW.as_bytes())?;
        }
        "fopen" => write_with_stdio(path)?,
        "creat" => {
            // SAFETY: the name ends with a zero, and nothing else owns the new descriptor.
            unsafe { File::from_raw_fd(libc::creat(name.as_ptr(), 0o600)) }.write_all(NEW.as_bytes())?;
        }
        _ => fs::write(path, NEW)?,
    }
    if syncs { File::open(path)?.sync_all() } else { Ok(()) }
}

pub(super) fn write_with_stdio(path: &Path) -> io::Result<()> {
    let name = CString::new(path.as_os_str().as_bytes())?;
    // SAFETY: the texts end with a zero, and the stream is open until the end.
    unsafe {
        let stream = libc::fopen(name.as_ptr(), c"w".as_ptr());
        assert!(!stream.is_null());
        libc::fwrite(NEW.as_ptr().cast(), 1, NEW.len(), stream);
        libc::fclose(stream);
    }
    Ok(())
}

fn write_to_memory(path: &Path, syncs: bool) -> io::Result<()> {
    let file = File::create_new(path)?;
    file.set_len(NEW.len() as u64)?;
    // SAFETY: the file has these bytes, which are mapped until the end.
    unsafe {
        let memory = libc::mmap(
            std::ptr::null_mut(),
            NEW.len(),
            libc::PROT_WRITE,
            libc::MAP_SHARED,
            file.as_raw_fd(),
            0,
        );
        assert_ne!(memory, libc::MAP_FAILED);
        memory.copy_from(NEW.as_ptr().cast(), NEW.len());
        libc::msync(memory, NEW.len(), if syncs { libc::MS_SYNC } else { libc::MS_ASYNC });
        libc::munmap(memory, NEW.len());
    }
    Ok(())
}
