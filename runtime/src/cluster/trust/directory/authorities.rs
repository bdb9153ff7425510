//! The current CA, and the second one during a rotation. The names of their folders are the rotation's state.

use std::path::Path;
use std::time::SystemTime;

use regatta_proto::id::ClusterName;

use super::atomic;
use crate::cluster::trust::authority::{CA_FILE, CA_KEY_FILE, CA_VALID_FOR, ClusterCa, IssueOptions};
use crate::cluster::trust::error::IdentityError;

const CURRENT: &str = "ca";
const NEXT: &str = "next-ca";
const OLD: &str = "old-ca";
/// A CA that is being written or removed.
const DRAFT: &str = "ca.tmp";

/// A step in replacing a CA. All nodes must load the files of one step before the next is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RotationStep {
    /// A new CA is trusted beside the current one.
    Prepare,
    /// All holders get a new key and a certificate of the new CA.
    Activate,
    /// The old CA is no longer trusted, and its key is deleted.
    Retire,
}

#[derive(Debug)]
pub(super) struct Authorities {
    /// The CA that signs.
    pub(super) current: ClusterCa,
    next: Option<ClusterCa>,
    old: Option<ClusterCa>,
}

impl Authorities {
    pub(super) fn exist(dir: &Path) -> bool {
        [CURRENT, NEXT].iter().any(|name| dir.join(name).exists())
    }

    pub(super) fn create(dir: &Path, cluster: ClusterName, now: SystemTime) -> Result<(), IdentityError> {
        generate(dir, CURRENT, cluster, now)
    }

    pub(super) fn load(dir: &Path) -> Result<Self, IdentityError> {
        // The second half of `Activate`. It is done here so that it also follows a crash.
        if !dir.join(CURRENT).exists() {
            atomic::rename(&dir.join(NEXT), &dir.join(CURRENT))?;
        }
        let optional = |name| dir.join(name).exists().then(|| ClusterCa::load(dir.join(name))).transpose();
        Ok(Self { current: ClusterCa::load(dir.join(CURRENT))?, next: optional(NEXT)?, old: optional(OLD)? })
    }

    /// All trusted CAs, the oldest first.
    pub(super) fn trusted(&self) -> impl Iterator<Item = &ClusterCa> {
        self.old.iter().chain([&self.current]).chain(&self.next)
    }

    /// The latest step of a rotation in progress.
    pub(super) fn rotation(&self) -> Option<RotationStep> {
        match (&self.old, &self.next) {
            (Some(_), _) => Some(RotationStep::Activate),
            (None, Some(_)) => Some(RotationStep::Prepare),
            (None, None) => None,
        }
    }

    /// Takes the next step of a rotation.
    pub(super) fn advance(&mut self, dir: &Path, now: SystemTime) -> Result<RotationStep, IdentityError> {
        match self.rotation() {
            None => generate(dir, NEXT, self.current.cluster().clone(), now)?,
            Some(RotationStep::Prepare) => atomic::rename(&dir.join(CURRENT), &dir.join(OLD))?,
            Some(_) => {
                atomic::rename(&dir.join(OLD), &dir.join(DRAFT))?;
                atomic::remove(&dir.join(DRAFT))?;
            }
        }
        *self = Self::load(dir)?;
        Ok(self.rotation().unwrap_or(RotationStep::Retire))
    }
}

fn generate(dir: &Path, name: &str, cluster: ClusterName, at: SystemTime) -> Result<(), IdentityError> {
    let (draft, options) =
        (dir.join(DRAFT), IssueOptions { valid_for: CA_VALID_FOR, at, ..IssueOptions::default() });
    atomic::remove(&draft)?;
    ClusterCa::generate_with(cluster, &options)?.save(&draft)?;

    let current = dir.join(CURRENT);
    if current.exists() {
        for name in [CA_FILE, CA_KEY_FILE, "."] {
            atomic::take_after(&draft.join(name), &current.join(name))?;
        }
    }
    atomic::rename(&draft, &dir.join(name))
}
