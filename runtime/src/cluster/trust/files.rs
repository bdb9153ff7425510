//! PEM files of certificates and keys.
//!
//! Keys are stored as PKCS #8. A key that every user can read or write is refused. In a Kubernetes volume it may be
//! readable by all, because only the containers that mount the volume can see it.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use regatta_text::Source;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::error::IdentityError;
use super::issuer::Issuer;
use crate::cluster::format::Format;

pub(super) const NODE_FILE: &str = "node.pem";
pub(super) const NODE_KEY_FILE: &str = "node-key.pem";
pub(super) const ROOTS_FILE: &str = "roots.pem";
pub(super) const CRL_FILE: &str = "crl.pem";
const REGATTA_FILES: FileNames = FileNames { certificate: NODE_FILE, key: NODE_KEY_FILE, roots: ROOTS_FILE };
/// The names in a Kubernetes secret of the type `kubernetes.io/tls`.
pub(super) const TLS_FILES: FileNames = FileNames { certificate: "tls.crt", key: "tls.key", roots: "ca.crt" };
/// In a Kubernetes volume, each file is a link through this one, which is swapped to change all of them at once.
const VOLUME_LINK: &str = "..data";
/// File modes.
pub(super) const PUBLIC: u32 = 0o644;
pub(super) const SECRET: u32 = 0o600;

/// What the files of an identity are called.
pub(super) struct FileNames {
    pub(super) certificate: &'static str,
    key: &'static str,
    roots: &'static str,
}

impl Issuer {
    /// The issuer that the file names in a folder suggest: [`Other`](Self::Other) if there is a `tls.crt`.
    ///
    /// This is for tools. Which certificates a node accepts should follow from its settings.
    #[must_use]
    pub fn of_folder(dir: impl AsRef<Path>) -> Self {
        if dir.as_ref().join(TLS_FILES.certificate).exists() { Self::Other } else { Self::Regatta }
    }
}

impl FileNames {
    /// The names that a folder uses.
    pub(super) fn of(dir: &Path, issuer: Issuer) -> Result<Self, IdentityError> {
        let has_own = dir.join(NODE_FILE).exists();
        match (issuer, Issuer::of_folder(dir)) {
            (Issuer::Regatta, Issuer::Other) if !has_own => {
                Err(IdentityError::OtherIssuer { path: dir.to_owned() })
            }
            (Issuer::Regatta, _) => Ok(REGATTA_FILES),
            (Issuer::Other, Issuer::Regatta) if has_own => Ok(REGATTA_FILES),
            (Issuer::Other, _) => Ok(TLS_FILES),
        }
    }
}

/// The files of an identity, as they were read.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct IdentityFiles {
    pub(super) certificate: PemFile,
    pub(super) key: PemFile,
    pub(super) roots: PemFile,
    pub(super) lists: Option<PemFile>,
}

impl IdentityFiles {
    pub(super) fn read(dir: &Path, issuer: Issuer) -> Result<Self, IdentityError> {
        let version = || fs::read_link(dir.join(VOLUME_LINK)).ok();
        loop {
            let before = version();
            let files = Self::read_each(dir, &FileNames::of(dir, issuer)?);
            // Otherwise some files may be old and some new.
            if version() == before {
                return files;
            }
        }
    }

    fn read_each(dir: &Path, names: &FileNames) -> Result<Self, IdentityError> {
        let read = |name| PemFile::read(dir.join(name));
        Ok(Self {
            certificate: read(names.certificate)?,
            key: PemFile::read_secret(dir.join(names.key))?,
            roots: read(names.roots)?,
            lists: match read(CRL_FILE) {
                Err(IdentityError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => None,
                lists => Some(lists?),
            },
        })
    }
}

/// The contents of a file, and its path for errors.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PemFile {
    pub(super) path: PathBuf,
    bytes: Vec<u8>,
}

impl PemFile {
    pub(super) fn new(path: impl Into<PathBuf>, bytes: &[u8]) -> Self {
        Self::of(path.into(), &Source::decode(bytes))
    }

    fn of(path: PathBuf, source: &Source) -> Self {
        // Files that were joined may have several byte order marks.
        Self { path, bytes: source.text().replace('\u{feff}', "").into_bytes() }
    }

    pub(super) fn read(path: PathBuf) -> Result<Self, IdentityError> {
        let source = Source::read(&path, u64::MAX).map_err(IdentityError::io(&path))?;
        let file = Self::of(path, &source);
        Format::IDENTITY.check(&file.path, &file.text())?;
        Ok(file)
    }

    /// Reads a file that only its owner and its group may access. Containers often get secrets through a group.
    ///
    /// Kubernetes mounts secrets with mode 0644, but only into the containers that ask for them.
    pub(super) fn read_secret(path: PathBuf) -> Result<Self, IdentityError> {
        #[cfg(unix)]
        {
            let metadata = fs::metadata(&path).map_err(IdentityError::io(&path))?;
            let mode = std::os::unix::fs::MetadataExt::mode(&metadata) & 0o777;
            let is_mounted = fs::read_link(&path).is_ok_and(|target| target.starts_with(VOLUME_LINK));
            let forbidden = if is_mounted { 0o002 } else { 0o006 };
            if mode & forbidden != 0 {
                return Err(IdentityError::KeyExposed { path, mode });
            }
        }
        Self::read(path)
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }

    /// At least one certificate.
    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
        let certificates = self.sections();
        if certificates.is_empty() {
            return Err(IdentityError::Pem { path: self.path.clone(), expected: "CERTIFICATE" });
        }
        Ok(certificates)
    }

    /// The private key that belongs to `public_key`, a SubjectPublicKeyInfo.
    pub(super) fn key(&self, public_key: &[u8]) -> Result<PrivateKeyDer<'static>, IdentityError> {
        let key: Option<PrivateKeyDer<'static>> = self.sections().into_iter().next();
        let signing = key.as_ref().and_then(|key| any_supported_type(key).ok());
        let (Some(key), Some(signing)) = (key, signing) else {
            let expected = "unencrypted PRIVATE KEY (Ed25519, P-256, P-384, or RSA with 2,048 to 4,096 bits)";
            return Err(IdentityError::Pem { path: self.path.clone(), expected });
        };
        if signing.public_key().is_none_or(|found| found.as_ref() != public_key) {
            return Err(IdentityError::KeyMismatch { path: self.path.clone() });
        }
        Ok(key)
    }

    pub(super) fn sections<T: PemObject>(&self) -> Vec<T> {
        sections(&self.path, &self.bytes)
    }

    /// Whether the file ends within a section.
    pub(super) fn is_cut_off(&self) -> bool {
        let text = self.text();
        let last = text.lines().map(str::trim).rfind(|line| line.starts_with('-'));
        last.is_some_and(|line| !(line.starts_with("-----END ") && line.ends_with("-----")))
    }

    /// The number of sections, including damaged ones.
    pub(super) fn sections_begun(&self) -> usize {
        self.text().lines().filter(|line| line.trim_start().starts_with("-----BEGIN ")).count()
    }
}

/// All readable sections of one type. Text outside of sections is a comment, in any encoding. Lines within one
/// that cannot belong to it are skipped, and so are damaged sections. Both are logged, but not their text,
/// which may be secret.
fn sections<T: PemObject>(path: &Path, file: &[u8]) -> Vec<T> {
    let skip = |line: usize, what: &str| {
        tracing::warn!(file = %path.display(), line, "skipped {what}");
    };
    let mut all = Vec::new();
    // The line where the current section begins, and its text.
    let mut current: Option<(usize, Vec<u8>)> = None;
    for (line, number) in file.split(|byte| *byte == b'\n').zip(1..) {
        let line = line.trim_ascii();
        if line.starts_with(b"-----BEGIN ") {
            if let Some((start, _)) = current.replace((number, [line, b"\n"].concat())) {
                skip(start, "a PEM section without an end");
            }
            continue;
        }
        let is_end = line.starts_with(b"-----END ");
        let Some((start, section)) = &mut current else {
            if is_end {
                skip(number, "a PEM section without a beginning");
            }
            continue;
        };
        if !is_end && !line.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(byte)) {
            skip(number, "a line that is no base64, within a PEM section");
            continue;
        }
        section.extend([line, b"\n"].concat());
        if is_end {
            match T::from_pem_slice(section) {
                Ok(item) => all.push(item),
                // A section of another type.
                Err(pem::Error::NoItemsFound) => {}
                Err(_) => skip(*start, "a damaged PEM section"),
            }
            current = None;
        }
    }
    if let Some((start, _)) = current {
        skip(start, "a PEM section without an end");
    }
    all
}

/// Writes files with their names, texts and modes into `dir`: all of them or none. Existing files are not
/// overwritten, because a lost key cannot be restored.
pub(super) fn write_all(dir: &Path, files: &[(&str, &str, u32)]) -> Result<(), IdentityError> {
    make_dir(dir).map_err(IdentityError::io(dir))?;
    let paths: Vec<_> = files.iter().map(|(name, ..)| dir.join(name)).collect();
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        return Err(IdentityError::Exists { path: path.clone() });
    }
    for (index, ((_, text, mode), path)) in files.iter().zip(&paths).enumerate() {
        let Err(source) = write_new(path, text, *mode) else { continue };
        // The file itself may be half-written and is removed too, unless another program has just created it.
        let exists = source.kind() == io::ErrorKind::AlreadyExists;
        for written in &paths[..index + usize::from(!exists)] {
            let _ = fs::remove_file(written);
        }
        let path = path.clone();
        return Err(if exists { IdentityError::Exists { path } } else { IdentityError::Io { path, source } });
    }
    Ok(())
}

pub(super) fn write_new(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    #[cfg(not(unix))]
    let _ = mode;
    let mut file = options.open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

pub(super) fn make_dir(dir: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(dir)
}
