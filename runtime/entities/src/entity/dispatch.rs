//! What the code of [`handlers!`](crate::typed::handlers) calls around a handler.

use std::any::type_name;

use regatta::instrument::entities::record_rejection;
use regatta::server::{Codec, CodecError, Message};

use super::{Context, Failure, Stop};

/// A timer that is due, as it was stored.
#[derive(Debug, Clone, Copy)]
pub struct StoredTimer<'a> {
    pub(crate) name: &'a str,
    pub(crate) data: Option<&'a [u8]>,
}

impl<'a> StoredTimer<'a> {
    /// The name under which it was set.
    #[must_use]
    pub const fn name(&self) -> &'a str {
        self.name
    }

    /// Its data. A timer without data has `()`, a unit struct or `None`.
    ///
    /// # Errors
    /// The data is not a `T`.
    pub fn decode<T: Message>(&self) -> Result<T, Failure> {
        let unreadable = |error: CodecError| {
            Failure::new(format_args!("its timer `{}` cannot be read: {error}", self.name))
        };
        Codec::Cbor.decode(self.data.unwrap_or(CBOR_NULL)).map_err(unreadable)
    }
}

/// The answer of a handler. A rejection has the host undo it.
pub fn ended<E, T, X>(ctx: &mut Context<'_, E>, result: Result<T, Stop<X>>) -> Result<Result<T, X>, Failure> {
    match result {
        Ok(reply) => Ok(Ok(reply)),
        Err(Stop::Rejected(error)) => {
            ctx.is_rejected = true;
            // An error without fields is encoded as nothing, so only its type tells it from others.
            record_rejection(type_name::<X>());
            Ok(Err(error))
        }
        Err(Stop::Failed(failure)) => Err(failure),
    }
}

/// The compiler keeps a [`Client`](crate::typed::Client) from making such a request, but not an operator or another build.
pub fn check_sender<E>(ctx: &Context<'_, E>, name: &str) -> Result<(), Failure> {
    match ctx.sender {
        Some(_) => Ok(()),
        None => Err(Failure::new(format_args!("it takes `{name}` only from entities"))),
    }
}

/// Fails, so that the timer stays.
pub(crate) fn unlisted_timer(timer: StoredTimer<'_>) -> Result<(), Failure> {
    let name = timer.name.escape_debug();
    Err(Failure::new(format_args!("it has no handler for the timer `{name}`; list one under `timers`")))
}

/// RFC 8949, section 3.3.
const CBOR_NULL: &[u8] = &[0xf6];
