//! The shared identity in the user's state folder.

use std::fs::{self, File};
use std::path::Path;
use std::time::SystemTime;

use super::error::IdentityError;
use super::identity::Identity;
use crate::attach::state_dir;

impl Identity {
    /// The current user's shared identity for development, which `regatta node` and `regatta attach` use by default.
    ///
    /// It is kept in the folder `identity` of the [state folder](state_dir), its key with mode 0600. It is generated if
    /// it is missing, has expired, or was made while the clock was ahead.
    ///
    /// A node with this identity starts only on a loopback address, unless you
    /// [allow others](crate::cluster::ClusterNodeBuilder::development).
    ///
    /// # Errors
    /// The folder cannot be written, or its files are damaged.
    pub fn development() -> Result<Self, IdentityError> {
        let mut identity = Self::in_state_folder()?;
        identity.is_development = true;
        Ok(identity)
    }

    fn in_state_folder() -> Result<Self, IdentityError> {
        let state = state_dir().map_err(IdentityError::io(Path::new("the state folder")))?;
        // Programs that start at the same time must get the same identity.
        let lock = File::open(&state).map_err(IdentityError::io(&state))?;
        lock.lock().map_err(IdentityError::io(&state))?;
        let dir = state.join("identity");
        if dir.exists() {
            let identity = Self::load(&dir)?;
            if !identity.is_shared() || identity.verify(SystemTime::now()).is_ok() {
                return Ok(identity);
            }
            fs::remove_dir_all(&dir).map_err(IdentityError::io(&dir))?;
        }
        let identity = Self::generate()?;
        identity.save(&dir)?;
        Ok(identity)
    }
}
