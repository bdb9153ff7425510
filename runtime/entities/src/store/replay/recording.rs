//! The SQL of a simulated store, as a value and as a file.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use thiserror::Error;

use super::log::{LOG_BYTES_MAX, Log, Step};
use crate::store::StoreError;

/// The transactions that a [`Simulated`](crate::store::Simulated) store has committed, its queries with their rows, and its
/// tables at the end. `replay_on` repeats them on PostgreSQL, with the feature `postgres`.
///
/// A simulation has no real sockets, and may run in another process. So let an audit [`save`](Self::save) the recording, and
/// replay the file in an ordinary test.
///
/// ```no_run
/// use regatta_entities::store::{Postgres, Recording, Simulated};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// // In the scenario.
/// let store = Simulated::default();
/// store.record();
/// // In its audit, after the projections have run.
/// store.recording()?.save("target/shop.recording")?;
///
/// // In a test.
/// let postgres = Postgres::new("postgres://test@localhost/test")?;
/// let differences = Recording::load("target/shop.recording")?.replay_on(&postgres).await?;
/// assert!(differences.is_empty(), "{differences:#?}");
/// # Ok(()) }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Recording {
    /// Encoded, one after the other.
    steps: Vec<u8>,
}

impl Recording {
    /// Writes it to a file, which it replaces. The file has the values of all statements and rows.
    ///
    /// # Errors
    /// The file cannot be written. It may be incomplete then.
    pub fn save(&self, path: impl AsRef<Path>) -> Result<(), RecordingError> {
        let path = path.as_ref();
        let bytes = [HEADER, &length_of(&self.steps), &self.steps].concat();
        fs::write(path, bytes).map_err(|error| RecordingError::File { path: path.to_owned(), error })
    }

    /// Reads a file that [`save`](Self::save) has written.
    ///
    /// # Errors
    /// The file cannot be read, is incomplete, or has another format.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, RecordingError> {
        let path = path.as_ref().to_owned();
        let bytes = fs::read(&path).map_err(|error| RecordingError::File { path: path.clone(), error })?;
        match bytes.strip_prefix(HEADER).and_then(<[u8]>::split_first_chunk) {
            Some((length, steps)) if *length == length_of(steps) => Ok(Self { steps: steps.to_vec() }),
            _ => Err(RecordingError::Format { path }),
        }
    }

    /// The log, followed by the content of the tables.
    pub(in crate::store) fn of(log: &[u8], tables: Vec<Step>) -> Result<Self, RecordingError> {
        let mut log = Log::Noting(log.to_vec());
        tables.into_iter().for_each(|table| log.note(|| table));
        Ok(Self { steps: log.bytes()?.to_vec() })
    }

    #[cfg(feature = "postgres")]
    pub(in crate::store) fn steps(&self) -> impl Iterator<Item = Result<Step, StoreError>> {
        let mut rest = &self.steps[..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let Ok((step, after)) = postcard::take_from_bytes(std::mem::take(&mut rest)) else {
                return Some(Err(StoreError::new("the recording is damaged; record it again")));
            };
            rest = after;
            Some(Ok(step))
        })
    }
}

impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recording").field("bytes", &self.steps.len()).finish()
    }
}

/// Why there is no [`Recording`], or no file of it. The store is as it was.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecordingError {
    /// The store was not told to record, or only after it had run SQL.
    #[error("the store has not recorded all of its SQL; call `Simulated::record` before it is used")]
    NotRecorded,
    /// The statements and rows have passed the bound of 64 MiB.
    #[error("the SQL of the store has more than {} MiB; record a shorter scenario", LOG_BYTES_MAX >> 20)]
    TooLong,
    /// The store's tables cannot be read.
    #[error("the tables of the store cannot be read: {0}")]
    Tables(StoreError),
    /// A file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What the operating system has said.
        error: io::Error,
    },
    /// A file is incomplete, or has another format.
    #[error("{} is no complete recording of this release; record it again", path.display())]
    Format {
        /// The file.
        path: PathBuf,
    },
}

/// It follows the header, because a file that is cut off between two steps would replay without a difference.
fn length_of(steps: &[u8]) -> [u8; 8] {
    (steps.len() as u64).to_be_bytes()
}

/// Raise the number when [`Step`] changes.
const HEADER: &[u8] = b"regatta sql recording 1\n";
