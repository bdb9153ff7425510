//! Ways to store a counter in real files, each with or without the sync that it needs.
//!
//! The behaviour `counter` counts up, and notes each number that its store has acknowledged in a value that survives the node.
//! At each start it compares the store with that number. So the checker `kept` tells what the crashes of a run have lost.

use std::error::Error;
use std::ffi::CString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};
use rusqlite::Connection;
use tokio::task::spawn_blocking;

type Result<T = ()> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// A value spans several sectors and pages, so that it can be torn.
const VALUE_WORDS: usize = 700;
const PAGE: usize = 4096;

#[derive(Default)]
struct Acknowledged(AtomicU64);

struct Store {
    folder: PathBuf,
    way: String,
    syncs: bool,
    database: Option<Connection>,
}

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_service("counter", count);
    behaviours.add_checker("whole", |history| {
        let damaged = history.recorded::<String>("start")?.into_iter().find(|(_, start)| start != "whole");
        damaged.map_or(Ok(()), |(_, start)| Err(format!("a start has found its files {start}")))
    });
    behaviours.add_checker("kept", |history| {
        let starts = history.recorded::<String>("start")?;
        let count = |kind: &str| starts.iter().filter(|(_, start)| start == kind).count();
        match (starts.len(), count("lost"), count("corrupt")) {
            (..10, ..) => Err(format!("only {} starts", starts.len())),
            (_, 0, 0) => Ok(()),
            (_, _, 0) => Err("writes are lost".to_owned()),
            _ => Err("files are corrupt".to_owned()),
        }
    });
}

async fn count(setup: Setup) -> Result {
    let acknowledged = setup.shared::<Acknowledged>();
    let way = setup.text("way").ok_or("no way")?.to_owned();
    let mut store =
        Store { folder: setup.data_path(), way, syncs: setup.number("syncs", 1) == 1, database: None };

    let found = store.read();
    let verdict = match found {
        Ok(found) if found >= acknowledged.0.load(Relaxed) => "whole",
        Ok(_) => "lost",
        Err(_) => "corrupt",
    };
    setup.record("start", &verdict);
    if found.is_err() {
        store.database = None;
        fs::remove_dir_all(&store.folder)?;
        fs::create_dir(&store.folder)?;
    }

    // What was lost counts once. What was found beyond the acknowledged number may not be durable yet.
    let found = found.unwrap_or(0);
    acknowledged.0.fetch_min(found, Relaxed);
    for number in found + 1.. {
        tokio::time::sleep(Duration::from_millis(10)).await;
        store.write(number).await?;
        acknowledged.0.store(number, Relaxed);
    }
    Ok(())
}

impl Store {
    fn read(&mut self) -> Result<u64> {
        if self.way.starts_with("sqlite") {
            let database = self.database()?;
            let check: String = database.query_row("PRAGMA integrity_check", [], |row| row.get(0))?;
            let (rows, last): (u32, Option<u32>) =
                database
                    .query_row("SELECT count(*), max(n) FROM t", [], |row| Ok((row.get(0)?, row.get(1)?)))?;
            return if check == "ok" && rows == last.unwrap_or(0) {
                Ok(rows.into())
            } else {
                Err(check.into())
            };
        }
        if self.way.starts_with("new") {
            let numbers =
                fs::read_dir(&self.folder)?.flatten().filter_map(|it| it.file_name().to_str()?.parse().ok());
            let whole = numbers.filter(|number| fs::read(self.file_of(*number)).ok() == Some(value(*number)));
            return Ok(whole.max().unwrap_or(0));
        }

        let bytes = match fs::read(self.folder.join("value")) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
            bytes => bytes?,
        };
        let number = bytes.first_chunk().copied().map_or(0, u64::from_le_bytes);
        if self.way.starts_with("rename") && bytes != value(number) {
            Err("it is torn".into())
        } else {
            Ok(number)
        }
    }

    async fn write(&mut self, number: u64) -> Result {
        match self.way.split(' ').next().unwrap_or_default() {
            "sqlite" => {
                _ = self
                    .database()?
                    .execute("INSERT INTO t VALUES (?, randomblob(3000))", [number as u32])?;
            }
            "rename" if self.way.ends_with("whatever happens") => _ = self.replace(number),
            "rename" => self.replace(number)?,
            "new" => self.create(number)?,
            // That is how `tokio::fs` makes its calls.
            "spawn_blocking" => {
                let file = self.open(0)?;
                let syncs = self.syncs;
                let file = spawn_blocking(move || file.write_all_at(&number.to_le_bytes(), 0).map(|()| file))
                    .await??;
                spawn_blocking(move || if syncs { file.sync_data() } else { Ok(()) }).await??;
            }
            _ => self.overwrite(&number.to_le_bytes())?,
        }
        Ok(())
    }

    /// The way is `sqlite`, the journal mode and the level of `synchronous`.
    fn database(&mut self) -> Result<&Connection> {
        if self.database.is_none() {
            let [_, journal, level] = self.way.split(' ').collect::<Vec<_>>()[..] else {
                panic!("three words")
            };
            let database = Connection::open(self.folder.join("db"))?;
            database.execute_batch(&format!(
                "PRAGMA synchronous = {level}; PRAGMA journal_mode = {journal}; PRAGMA wal_autocheckpoint = 20;
                 CREATE TABLE IF NOT EXISTS t (n INTEGER PRIMARY KEY, bytes)"
            ))?;
            self.database = Some(database);
        }
        Ok(self.database.as_ref().expect("it has just been opened"))
    }

    fn open(&self, flags: i32) -> io::Result<File> {
        let path = self.folder.join("value");
        OpenOptions::new().read(true).write(true).create(true).truncate(false).custom_flags(flags).open(path)
    }

    /// Writes the first bytes of the file in place.
    fn overwrite(&self, bytes: &[u8]) -> io::Result<()> {
        let syncs = self.syncs;
        let sync = |file: &File| if syncs { file.sync_data() } else { Ok(()) };
        match self.way.as_str() {
            "fdatasync" => {
                let file = self.open(0)?;
                file.write_all_at(bytes, 0)?;
                sync(&file)
            }
            "O_DSYNC" => self.open(if self.syncs { libc::O_DSYNC } else { 0 })?.write_all(bytes),
            "O_SYNC" => self.open(if self.syncs { libc::O_SYNC } else { 0 })?.write_all_at(bytes, 0),
            "rustix" => {
                let file = self.open(0)?;
                rustix::io::pwrite(&file, bytes, 0)?;
                if self.syncs { Ok(rustix::fs::fsync(&file)?) } else { Ok(()) }
            }
            #[cfg(target_os = "linux")]
            "RWF_DSYNC" => {
                use rustix::io::{ReadWriteFlags, pwritev2};
                let flags = if self.syncs { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() };
                Ok(pwritev2(self.open(0)?, &[io::IoSlice::new(bytes)], 0, flags).map(drop)?)
            }
            "sync" => {
                self.open(0)?.write_all(bytes)?;
                // SAFETY: it has no arguments.
                self.syncs.then(|| unsafe { libc::sync() });
                // It reports no error, so this call stands for the node's being alive.
                self.open(0).map(drop)
            }
            "copy" => {
                fs::write(self.folder.join("source"), bytes)?;
                let mut file = self.open(0)?;
                io::copy(&mut File::open(self.folder.join("source"))?, &mut file)?;
                sync(&file)
            }
            "thread" => {
                let file = self.open(0)?;
                file.write_all_at(bytes, 0)?;
                std::thread::scope(|scope| scope.spawn(|| sync(&file)).join().expect("it does not panic"))
            }
            "stdio" => self.write_with_stdio(bytes),
            "msync" | "mmap" => self.write_to_memory(bytes),
            other => panic!("there is no way `{other}`"),
        }
    }

    /// glibc opens and writes this file by calls of its own, which the harness does not see.
    fn write_with_stdio(&self, bytes: &[u8]) -> io::Result<()> {
        let path = self.folder.join("value");
        let mode = if path.exists() { c"r+" } else { c"w" };
        let path = CString::new(path.as_os_str().as_bytes())?;
        // SAFETY: the texts end with a zero, and the stream is open until the end.
        unsafe {
            let stream = libc::fopen(path.as_ptr(), mode.as_ptr());
            assert!(!stream.is_null());
            libc::fwrite(bytes.as_ptr().cast(), 1, bytes.len(), stream);
            libc::fflush(stream);
            let result = if self.syncs { checked(libc::fsync(libc::fileno(stream))) } else { Ok(()) };
            libc::fclose(stream);
            result
        }
    }

    /// `msync` syncs the mapping, and `mmap` the file after the mapping has ended.
    fn write_to_memory(&self, bytes: &[u8]) -> io::Result<()> {
        // The name by which it is mapped is gone at the sync.
        let alias = self.folder.join("alias");
        let _absent = fs::remove_file(&alias);
        self.open(0)?.set_len(PAGE as u64)?;
        fs::hard_link(self.folder.join("value"), &alias)?;
        let file = File::options().read(true).write(true).open(&alias)?;
        fs::remove_file(alias)?;
        // SAFETY: the file has a page, which is mapped until the end.
        unsafe {
            let access = libc::PROT_READ | libc::PROT_WRITE;
            let page = libc::mmap(std::ptr::null_mut(), PAGE, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
            assert_ne!(page, libc::MAP_FAILED);
            page.cast::<u8>().copy_from(bytes.as_ptr(), bytes.len());
            let flags = if self.syncs && self.way == "msync" { libc::MS_SYNC } else { libc::MS_ASYNC };
            let result = checked(libc::msync(page, PAGE, flags));
            libc::munmap(page, PAGE);
            result?;
        }
        if self.syncs && self.way == "mmap" { file.sync_data() } else { Ok(()) }
    }

    /// The words after `rename` name a mistake, or a variant.
    fn replace(&self, number: u64) -> Result {
        let drafts = self.folder.join("drafts");
        fs::create_dir_all(&drafts)?;
        let mut draft = tempfile::NamedTempFile::new_in(if self.way.ends_with("across") {
            &drafts
        } else {
            &self.folder
        })?;
        draft.write_all(&value(number))?;
        if self.syncs {
            draft.as_file().sync_all()?;
        }

        let path = self.folder.join("value");
        if self.way.ends_with("after a removal") && path.exists() {
            fs::remove_file(&path)?;
        }
        let file = draft.persist(path)?;
        if self.way.ends_with("and the file again") {
            file.sync_all()?;
        } else if !self.way.ends_with("without the folder") {
            File::open(&self.folder)?.sync_all()?;
        }
        Ok(())
    }

    /// Each number gets a file in a new folder, and the last one is then removed. `new and folders` syncs the folders too.
    fn create(&self, number: u64) -> io::Result<()> {
        let path = self.file_of(number);
        let folder = path.parent().expect("it has a folder");
        fs::create_dir_all(folder)?;
        let mut file = File::create(&path)?;
        file.write_all(&value(number))?;
        file.sync_all()?;

        let folders = if self.way.ends_with("folders") { vec![folder, &self.folder] } else { Vec::new() };
        folders.into_iter().try_for_each(|folder| File::open(folder)?.sync_all())?;

        let _absent = fs::remove_dir_all(self.folder.join((number - 1).to_string()));
        Ok(())
    }

    fn file_of(&self, number: u64) -> PathBuf {
        self.folder.join(Path::new(&number.to_string())).join("value")
    }
}

fn value(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(VALUE_WORDS)
}

fn checked(result: i32) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
