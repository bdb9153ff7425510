//! Why an image cannot be used.

use std::io;
use std::sync::Arc;

use thiserror::Error;

/// Why an image cannot be used. Nothing of it is left in the cache then. Each text follows the name of the image.
#[derive(Debug, Clone, Error)]
pub enum ImageError {
    /// No engine, archive or cache has it. The text says what each has answered.
    #[error(
        "is missing: {0}\nbuild or pull it, as with `docker compose build` and `docker compose pull`, \
         or set REGATTA_IMAGES to a file from `docker save`"
    )]
    Missing(String),
    /// Its archive is cut short, or is not what its checksums say.
    #[error("is damaged: {0}\nsave it again with `docker save`")]
    Damaged(String),
    /// Its archive has another format, or the image is for another system.
    #[error("cannot run here: {0}")]
    Foreign(String),
    /// It passes the limit with this name.
    #[error("is too large: it has more than {0}; use a smaller image")]
    TooLarge(&'static str),
    /// The cache or the archive cannot be read or written.
    #[error("cannot be unpacked: {0}")]
    Io(Arc<io::Error>),
}

impl From<io::Error> for ImageError {
    /// The readers of archives give their errors no code of the system.
    fn from(error: io::Error) -> Self {
        let is_of_data = error.raw_os_error().is_none()
            && matches!(
                error.kind(),
                io::ErrorKind::InvalidData
                    | io::ErrorKind::InvalidInput
                    | io::ErrorKind::UnexpectedEof
                    | io::ErrorKind::Other
            );
        if is_of_data {
            Self::Damaged(regatta_text::name_text(error.to_string()))
        } else {
            Self::Io(error.into())
        }
    }
}

impl ImageError {
    /// For an error of the system that must not be taken for one of the archive.
    pub(super) fn of_system(error: io::Error) -> Self {
        Self::Io(error.into())
    }
}
