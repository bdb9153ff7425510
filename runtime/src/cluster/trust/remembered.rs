//! The revocations that a node has seen, kept in its state folder so that they outlast a restart with an older `crl.pem`.
//!
//! The identity's own folder would not do: it may be read-only, and a restore takes all of it back. There is one file for
//! each holder and CA, with a line for each certificate. The lines need no signature, because they can only refuse peers.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use ring::digest;

use super::certificate::hex;
use super::files::{self, SECRET};
use super::identity::Identity;
use super::revocation::{Revocation, Revocations};
use super::x509::X509;
use crate::attach::state_dir;
use crate::cluster::format::Format;

/// Adds the stored revocations to an identity, and stores its new ones. This blocks.
///
/// A node must also run without a state folder, as in a read-only container. It then remembers only until it stops.
pub(super) fn exchange(identity: &Identity) -> Identity {
    let mut identity = identity.clone();
    let exchanged = match state_dir() {
        Ok(state) => exchange_in(&state, &mut identity),
        Err(_) if identity.roots().revocations().is_empty() => Ok(()),
        Err(error) => Err(error),
    };
    if let Err(error) = exchanged {
        let remedy = "set XDG_STATE_HOME to a folder that can be written, and that outlasts a restart";
        tracing::warn!(%error, remedy, "cannot use the stored revocations; at a start, only crl.pem counts");
    }
    identity
}

fn exchange_in(state: &Path, identity: &mut Identity) -> io::Result<()> {
    // A shared identity accepts only itself.
    let Some(holder) = identity.node_name().cloned() else { return Ok(()) };
    // An operator may run several tools at once. Some file systems have no locks.
    let lock = File::open(state).map_err(in_file(state))?;
    let _ = lock.lock();

    // All files are read before any is written, which may fail.
    let mut stored = Vec::new();
    for authority in identity.clone().roots().known() {
        let path = path(state, holder.as_str(), &authority);
        let found = read(&path, authority.subject).map_err(in_file(&path))?;
        *identity = identity.remembering(&found);
        stored.push((path, authority.subject.to_vec(), found));
    }

    for (path, issuer, found) in stored {
        let mut current = identity.roots().revocations();
        current.retain(|(of, _), _| *of == issuer);
        if current != found {
            write(&path, &current).map_err(in_file(&path))?;
        }
    }
    Ok(())
}

/// The CA's key is part of the name, because CAs of another issuer may have the same subject.
fn path(state: &Path, holder: &str, authority: &X509<'_>) -> PathBuf {
    let hash = digest::digest(&digest::SHA256, &[authority.subject, authority.public_key].concat());
    state.join("revoked").join(format!("{holder}-{}", hex(&hash.as_ref()[..16])))
}

fn read(path: &Path, issuer: &[u8]) -> io::Result<Revocations> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Revocations::new()),
        other => other?,
    };
    let text = String::from_utf8_lossy(&bytes);
    Format::REVOKED.check(path, &text).map_err(io::Error::other)?;

    let mut found = Revocations::new();
    for (text, line) in text.lines().zip(1..).filter(|(text, _)| !text.starts_with('#')) {
        if let Some((serial, revocation)) = parse(text) {
            found.insert((issuer.to_vec(), serial), revocation);
        } else {
            tracing::warn!(file = %path.display(), line, "skipped a damaged line of the stored revocations");
        }
    }
    Ok(found)
}

fn parse(line: &str) -> Option<(Vec<u8>, Revocation)> {
    let [serial, at, listed_at] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
    let byte = |start| u8::from_str_radix(serial.get(start..start + 2)?, 16).ok();
    let serial = (0..serial.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    // The bound keeps a time within the calendar.
    let seconds = |text: &str| text.parse().ok().filter(|seconds: &i64| seconds.unsigned_abs() < 1 << 40);
    Some((serial, Revocation { at: seconds(at)?, listed_at: seconds(listed_at)? }))
}

/// A crash leaves the old file or the new one.
fn write(path: &Path, revocations: &Revocations) -> io::Result<()> {
    let lines = revocations
        .iter()
        .map(|((_, serial), Revocation { at, listed_at })| format!("{} {at} {listed_at}\n", hex(serial)));
    let text: String = [Format::REVOKED.comment(), COLUMNS.to_owned()].into_iter().chain(lines).collect();

    let (folder, draft) = (path.with_file_name(""), path.with_added_extension("tmp"));
    files::make_dir(&folder)?;
    // If an earlier draft is there and stays, the next step reports it.
    let _ = fs::remove_file(&draft);
    files::write_new(&draft, &text, SECRET)?;
    fs::rename(draft, path)?;
    File::open(folder)?.sync_all()
}

fn in_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

const COLUMNS: &str = "# serial, revoked, last listed; in seconds since 1970\n";
