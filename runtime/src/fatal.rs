//! Errors that end a program at its start. Rust prints the `Debug` of an error that `main` returns, so theirs is the message.

use std::fmt;

use crate::cluster::{
    AclFileError, AuditError, BindError, ClientError, IdentityError, SettingsError, StartNodeError,
    UniqueError,
};
use crate::server::StartError;

macro_rules! debug_as_message {
    ($($error:ty),+) => {$(
        impl fmt::Debug for $error {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )+};
}

debug_as_message!(
    AclFileError,
    AuditError,
    BindError,
    ClientError,
    IdentityError,
    SettingsError,
    StartError,
    StartNodeError,
    UniqueError
);
