//! Three bugs of the kind that services have, for `regatta explore` to find. Leave this out of your own crate.

use std::sync::LazyLock;

/// A bug, which the environment variable `MISTAKE` switches on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// `early-reply`: the ledger replies before its write is synced.
    EarlyReply,
    /// `double-sale`: the seller takes a repeated order for a new one.
    DoubleSale,
    /// `no-fencing`: the ledger accepts sales from a seller that has been replaced.
    NoFencing,
}

impl Mistake {
    pub(crate) fn is_made(self) -> bool {
        *MADE == Some(self)
    }
}

static MADE: LazyLock<Option<Mistake>> = LazyLock::new(|| match std::env::var("MISTAKE").as_deref() {
    Err(_) | Ok("") => None,
    Ok("early-reply") => Some(Mistake::EarlyReply),
    Ok("double-sale") => Some(Mistake::DoubleSale),
    Ok("no-fencing") => Some(Mistake::NoFencing),
    Ok(other) => panic!("MISTAKE is `{other}`; use `early-reply`, `double-sale` or `no-fencing`"),
});
