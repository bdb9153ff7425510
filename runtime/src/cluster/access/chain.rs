//! The file of an audit log. Each line starts with the SHA-256 of the previous line, without its line end.
//!
//! Each line also has its format, because several releases may append to one file.
//!
//! A line goes to the file that has the log's name at that moment, so other programs may rename, empty or delete it. The
//! chain continues in the next file.
//!
//! When the node rotates the log, the new file gets the mode, owner and group of the previous file, as far as the
//! node's user may set them.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use regatta_text::ownership;
use ring::digest::{SHA256, digest};
use thiserror::Error;

use crate::cluster::format::{Format, LaterFormat};

/// The size at which the file is renamed to `FILE.1`, and a new one is started.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Longer than any line.
const TAIL_BYTES: u64 = 64 * 1024;
const PREFIX: &str = r#"{"prev":""#;
const HASH_DIGITS: usize = 64;

/// Why an audit log cannot be opened or is not intact.
#[derive(Error)]
#[non_exhaustive]
pub enum AuditError {
    /// The file cannot be opened or read.
    #[error("cannot use the audit log {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A line does not start with the hash of the previous one.
    #[error("{}, line {line}: the hash chain is broken; a line was changed, removed or inserted here or just before", path.display())]
    Broken {
        /// The file.
        path: PathBuf,
        /// The line, counted from 1.
        line: u64,
    },
    /// A later release has written to the file.
    #[error(transparent)]
    Format(#[from] LaterFormat),
}

/// An intact audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuditSummary {
    /// The number of its lines.
    pub lines: u64,
    /// The hash that it continues from: zeros for a new log, otherwise the `head` of the file before it.
    pub base: String,
    /// The hash of its last line. Keep a copy elsewhere to detect later that the log was rewritten or cut.
    pub head: String,
    /// The sum of the lines' `left_out`: what a rate limit or a write error has kept out of the log.
    pub left_out: u64,
    /// Whether part of a further line follows, as after a crash. A node removes it before it appends.
    pub is_unfinished: bool,
}

pub(super) struct ChainFile {
    pub(super) path: PathBuf,
    file: File,
    head: String,
    bytes_max: u64,
    /// Whether the name of the open file is durable.
    is_name_synced: bool,
}

impl ChainFile {
    /// Opens a file to continue its chain.
    pub(super) fn open(path: &Path) -> Result<Self, AuditError> {
        let io = |source| AuditError::Io { path: path.to_owned(), source };
        let absolute = std::path::absolute(path).map_err(io)?;
        let file = open_locked(&absolute).map_err(io)?;
        let head = prepare(&file, path)?.unwrap_or_else(|| "0".repeat(HASH_DIGITS));
        Ok(Self { path: absolute, file, head, bytes_max: FILE_BYTES_MAX, is_name_synced: false })
    }

    /// Appends a JSON object with these fields, completely or not at all.
    pub(super) fn append(&mut self, fields: &str) -> io::Result<()> {
        self.follow_name()?;
        if self.file.metadata()?.len() >= self.bytes_max {
            fs::rename(&self.path, self.path.with_added_extension("1"))?;
            self.follow_name()?;
        }

        let line = format!("{PREFIX}{}\",\"format\":\"{}\",{fields}}}\n", self.head, Format::AUDIT);
        // Part of the line may have been written.
        self.file.write_all(line.as_bytes()).inspect_err(|_| drop(prepare(&self.file, &self.path)))?;
        self.head = hash(line.trim_end().as_bytes());
        Ok(())
    }

    /// Makes the lines of the open file durable.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        // A pipe or a device cannot be synced.
        if !self.file.metadata()?.is_file() {
            return Ok(());
        }
        self.file.sync_data()?;

        // The node may lack the right to read the folder.
        if !self.is_name_synced
            && let Ok(folder) = File::open(self.path.with_file_name("."))
        {
            self.is_name_synced = folder.sync_all().is_ok();
        }
        Ok(())
    }

    /// Changes to the file that has the log's name now, and creates it if there is none.
    fn follow_name(&mut self) -> io::Result<()> {
        let open = self.file.metadata()?;
        let is_missing = match fs::metadata(&self.path) {
            Ok(named) if (named.dev(), named.ino()) == (open.dev(), open.ino()) => return Ok(()),
            Ok(_) => false,
            Err(error) if error.kind() == io::ErrorKind::NotFound => true,
            Err(error) => return Err(error),
        };

        let file = open_locked(&self.path)?;
        if is_missing && !ownership::inherit(&file, &open)? {
            let (file, group) = (self.path.display(), open.gid());
            tracing::warn!(%file, group, "the new audit log cannot be given to the group of the previous one");
        }
        // The head stays: if the file has other lines than were written, its chain must break.
        prepare(&file, &self.path).map_err(|error| match error {
            AuditError::Io { source, .. } => source,
            other => io::Error::other(other),
        })?;
        self.file = file;
        self.is_name_synced = false;
        Ok(())
    }
}

/// Checks that a file is an audit log, and removes an unfinished last line. Returns the hash of the last line.
fn prepare(file: &File, path: &Path) -> Result<Option<String>, AuditError> {
    let io = |source| AuditError::Io { path: path.to_owned(), source };
    let len = file.metadata().map_err(io)?.len();

    // A later format may have no lines at all, so its start is checked too.
    let mut tail = vec![0; len.min(TAIL_BYTES) as usize];
    for offset in [0, len.saturating_sub(TAIL_BYTES)] {
        file.read_exact_at(&mut tail, offset).map_err(io)?;
        Format::AUDIT.check(path, &String::from_utf8_lossy(&tail))?;
    }

    let mut lines = tail.rsplit(|byte| *byte == b'\n');
    let unfinished = lines.next().unwrap_or_default();
    let last = lines.next().map(as_written);
    if !last.is_none_or(|line| line.starts_with(PREFIX.as_bytes())) || !may_begin_a_line(unfinished) {
        return Err(io(io::Error::other("the file exists and is not an audit log")));
    }

    // A crash may have left part of a line.
    if !unfinished.is_empty() {
        file.set_len(len - unfinished.len() as u64).map_err(io)?;
    }
    Ok(last.map(hash))
}

fn may_begin_a_line(bytes: &[u8]) -> bool {
    bytes.iter().zip(PREFIX.as_bytes()).all(|(found, expected)| found == expected)
}

fn open_locked(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            Err(io::Error::other("it is open already; each program needs its own file"))
        }
        // Some file systems have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

pub(super) fn verify(path: &Path) -> Result<AuditSummary, AuditError> {
    let io = |source| AuditError::Io { path: path.to_owned(), source };
    let zeros = "0".repeat(HASH_DIGITS);
    let mut summary =
        AuditSummary { lines: 0, base: zeros.clone(), head: zeros, left_out: 0, is_unfinished: false };
    let mut file = BufReader::new(File::open(path).map_err(io)?);
    let mut read = Vec::new();
    loop {
        read.clear();
        file.read_until(b'\n', &mut read).map_err(io)?;
        Format::AUDIT.check(path, &String::from_utf8_lossy(&read))?;
        let line = match read.strip_suffix(b"\n") {
            Some(line) => as_written(line),
            None if may_begin_a_line(&read) => {
                return Ok(AuditSummary { is_unfinished: !read.is_empty(), ..summary });
            }
            None => return Err(AuditError::Broken { path: path.to_owned(), line: summary.lines + 1 }),
        };

        summary.lines += 1;
        match line.strip_prefix(PREFIX.as_bytes()).and_then(|rest| rest.get(..HASH_DIGITS)) {
            Some(previous) if summary.lines == 1 => summary.base = previous.escape_ascii().to_string(),
            Some(previous) if previous == summary.head.as_bytes() => {}
            _ => return Err(AuditError::Broken { path: path.to_owned(), line: summary.lines }),
        }
        summary.head = hash(line);
        summary.left_out = summary.left_out.saturating_add(left_out(line).unwrap_or_default());
    }
}

/// The last field of a line.
fn left_out(line: &[u8]) -> Option<u64> {
    let (_, count) = std::str::from_utf8(line).ok()?.rsplit_once(r#","left_out":"#)?;
    count.strip_suffix('}')?.parse().ok()
}

/// A line without the byte order mark and the carriage return that a copy through Windows may have added.
///
/// The line is not decoded, because its hash covers its bytes.
fn as_written(line: &[u8]) -> &[u8] {
    let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

fn hash(line: &[u8]) -> String {
    digest(&SHA256, line).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn append(chain: &mut ChainFile, numbers: std::ops::Range<u32>) {
        numbers.for_each(|number| chain.append(&format!(r#""n":{number}"#)).unwrap());
    }

    #[test]
    fn the_chain_survives_a_crash_and_continues_in_the_next_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let mut chain = ChainFile::open(&path).unwrap();
        append(&mut chain, 0..2);
        assert!(ChainFile::open(&path).is_err(), "it is locked");
        chain.file.write_all(br#"{"prev":"12"#).unwrap();
        drop(chain);
        let crashed = verify(&path).unwrap();
        assert_eq!((crashed.lines, crashed.is_unfinished), (2, true));
        assert_eq!(crashed.head, ChainFile::open(&path).unwrap().head, "a node finds the same");

        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        append(&mut ChainFile { bytes_max: 300, ..ChainFile::open(&path).unwrap() }, 2..5);
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
        let [old, new] = [dir.path().join("audit.log.1"), path].map(|path| verify(&path).unwrap());
        assert_eq!((old.lines, new.lines, old.head), (3, 2, new.base));
    }

    #[test]
    fn a_changed_removed_or_repeated_line_breaks_the_chain() {
        let file = tempfile::NamedTempFile::new().unwrap();
        append(&mut ChainFile::open(file.path()).unwrap(), 0..3);
        let text = fs::read_to_string(&file).unwrap();
        let second = text.split_inclusive('\n').nth(1).unwrap();
        for (forged, at) in [(second.replace(":1}", ":9}"), 3), (String::new(), 2), (second.repeat(2), 3)] {
            fs::write(&file, text.replace(second, &forged)).unwrap();
            assert!(matches!(verify(file.path()), Err(AuditError::Broken { line, .. }) if line == at));
        }
    }

    #[test]
    fn the_log_of_a_release_is_intact_and_continues_however_it_was_copied() {
        let released = [
            include_str!("../../../tests/released/9403cfb/audit.log"),
            include_str!("../../../tests/released/c8fd2e4f/audit.log"),
        ];
        let copies = |log: &str| [log.to_owned(), format!("\u{feff}{}", log.replace('\n', "\r\n"))];
        for text in released.into_iter().flat_map(copies) {
            let file = tempfile::NamedTempFile::new().unwrap();
            fs::write(&file, &text).unwrap();
            assert_eq!(verify(file.path()).unwrap().lines, 4);

            append(&mut ChainFile::open(file.path()).unwrap(), 0..1);
            assert_eq!(verify(file.path()).unwrap().lines, 5);
            let after = fs::read_to_string(&file).unwrap();
            assert!(
                after.strip_prefix(&text).unwrap().ends_with("\",\"format\":\"regatta.audit/1\",\"n\":0}\n")
            );
        }
    }

    #[test]
    fn a_log_of_a_later_release_is_refused_by_name_and_left_alone() {
        let file = tempfile::NamedTempFile::new().unwrap();
        append(&mut ChainFile::open(file.path()).unwrap(), 0..1_000);
        let known = fs::read_to_string(&file).unwrap();
        let later = r#"{"format":"regatta.audit/2"}"#;

        // The last one ends with what would be cut off as the remains of a crash.
        let unfinished = format!(r#"{known}{{"prev":"0","format":"regatta.audit/2""#);
        for text in [format!("{later}\n{known}"), format!("{known}{later}\n"), unfinished] {
            fs::write(&file, &text).unwrap();
            for error in [ChainFile::open(file.path()).err(), verify(file.path()).err()] {
                assert!(matches!(error, Some(AuditError::Format(later)) if later.found == "regatta.audit/2"));
            }
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
    }

    #[test]
    fn another_kind_of_file_is_left_alone() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["[[grant]]", "[[grant]]\n", "[[grant]]\n\n", "[[grant]]\n\npeer = '*'"] {
            fs::write(&file, text).unwrap();
            assert!(ChainFile::open(file.path()).is_err(), "{text}");
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
    }
}
