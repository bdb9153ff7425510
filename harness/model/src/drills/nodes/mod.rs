//! Drills with nodes of their own, for the settings and the parts of the API that the random client does not use.

pub(super) mod access;
pub(super) mod calls;
pub(super) mod children;
pub(super) mod conflicts;
pub(super) mod dials;
pub(super) mod discovery;
pub(super) mod limits;
pub(super) mod members;
pub(super) mod quorums;
pub(super) mod rates;
pub(super) mod restarts;
pub(super) mod sends;
pub(super) mod topics;
pub(super) mod trust;
