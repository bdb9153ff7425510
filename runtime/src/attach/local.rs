//! The nodes of the current user on this machine.
//!
//! Each has a file in the state folder, and holds a lock on it. The lock ends with the program, however that ends.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use regatta_proto::id::NodeName;

const EXTENSION: &str = "node";

/// The user's state folder, `$XDG_STATE_HOME/regatta` or `~/.local/state/regatta`. It is created with mode 0700.
///
/// # Errors
/// There is no home folder, or the folder cannot be created.
pub fn state_dir() -> io::Result<PathBuf> {
    let chosen = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let base = chosen.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    let dir =
        base.ok_or_else(|| io::Error::other("there is no home folder; set XDG_STATE_HOME"))?.join("regatta");
    DirBuilder::new().recursive(true).mode(0o700).create(&dir).map_err(|error| {
        io::Error::new(error.kind(), format!("cannot create {}: {error}; set XDG_STATE_HOME", dir.display()))
    })?;
    Ok(dir)
}

/// A node that `regatta attach` finds by its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalNode {
    /// Its name.
    pub name: NodeName,
    /// Its address.
    pub addr: SocketAddr,
    /// The folder of the identity to attach with. `None` stands for the development identity.
    pub identity: Option<PathBuf>,
}

/// Keeps a node in the list until it is dropped, or the program ends.
#[derive(Debug)]
#[must_use = "dropping it removes the node from the list"]
pub struct Listing {
    path: PathBuf,
    _lock: File,
}

impl LocalNode {
    /// The running nodes, sorted by name. Files that cannot be read are skipped.
    ///
    /// # Errors
    /// The state folder cannot be read.
    pub fn all() -> io::Result<Vec<Self>> {
        let mut nodes: Vec<Self> = Vec::new();
        for node in fs::read_dir(state_dir()?)?.filter_map(|entry| Self::read(&entry.ok()?.path())) {
            nodes.insert(nodes.partition_point(|other| other.name < node.name), node);
        }
        Ok(nodes)
    }

    /// Adds the node to the list. A wildcard address is listed as the loopback address.
    ///
    /// # Errors
    /// The state folder cannot be written.
    pub fn list(mut self) -> io::Result<Listing> {
        if self.addr.ip().is_unspecified() {
            self.addr.set_ip(if self.addr.is_ipv4() {
                Ipv4Addr::LOCALHOST.into()
            } else {
                Ipv6Addr::LOCALHOST.into()
            });
        }
        let identity = self.identity.map(std::path::absolute).transpose()?.unwrap_or_default();
        let draft = state_dir()?.join(format!("{}-{}-{}", self.name, self.addr.port(), std::process::id()));
        let mut file = File::create(&draft)?;
        file.lock()?;
        writeln!(file, "{}\n{}", self.name, self.addr)?;
        file.write_all(identity.as_os_str().as_bytes())?;
        let path = draft.with_extension(EXTENSION);
        fs::rename(draft, &path)?;
        Ok(Listing { path, _lock: file })
    }

    fn read(path: &Path) -> Option<Self> {
        path.extension().filter(|extension| *extension == EXTENSION)?;
        if File::open(path).ok()?.try_lock_shared().is_ok() {
            // Its program was killed. Another reader may remove the file first.
            let _ = fs::remove_file(path);
            return None;
        }
        let bytes = fs::read(path).ok()?;
        let mut lines = bytes.splitn(3, |byte| *byte == b'\n').map(OsStr::from_bytes);
        Some(Self {
            name: lines.next()?.to_str()?.parse().ok()?,
            addr: lines.next()?.to_str()?.parse().ok()?,
            identity: lines.next().filter(|path| !path.is_empty()).map(PathBuf::from),
        })
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        // If this fails, the next reader removes the file.
        let _ = fs::remove_file(&self.path);
    }
}
