//! What all drills need.

use std::error::Error;
use std::fmt::{self, Debug};
use std::ops::RangeInclusive;
use std::panic::Location;
use std::time::Duration;

use regatta::{Context, Received};
use tokio::time::sleep;

pub(super) type Checked<T = ()> = Result<T, Mismatch>;

/// The first result that differs from the reference.
pub(crate) struct Mismatch {
    what: String,
    found: String,
    expected: String,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}, not {}", self.what, self.found, self.expected)
    }
}

/// For `?` after an operation that must succeed.
impl<E: Error> From<E> for Mismatch {
    #[track_caller]
    fn from(error: E) -> Self {
        let what = format!("the operation at {}", Location::caller());
        Self { what, found: format!("\"{error}\""), expected: "a success".to_owned() }
    }
}

/// Like [`expect`], for a result of which only the form is promised.
macro_rules! expect_like {
    ($what:expr, $found:expr, $pattern:pat $(if $guard:expr)?) => {{
        match &$found {
            $pattern $(if $guard)? => Ok(()),
            found => $crate::drills::support::expect_that($what, found, false, stringify!($pattern $(if $guard)?)),
        }
    }};
}
pub(super) use expect_like;

pub(super) fn expect_that(what: &str, found: &dyn Debug, holds: bool, expected: &str) -> Checked {
    if holds {
        return Ok(());
    }
    Err(Mismatch { what: what.to_owned(), found: format!("{found:?}"), expected: expected.to_owned() })
}

pub(super) fn expect_some<T>(what: &str, found: Option<T>) -> Checked<T> {
    found.ok_or_else(|| Mismatch {
        what: what.to_owned(),
        found: "none".to_owned(),
        expected: "one".to_owned(),
    })
}

pub(super) fn expect_within<T: PartialOrd + Debug>(
    what: &str,
    found: T,
    range: RangeInclusive<T>,
) -> Checked {
    expect_that(what, &found, range.contains(&found), &format!("{range:?}"))
}

/// An error whose text has `cause` in it.
pub(super) fn expect_error<T>(what: &str, found: Result<T, impl fmt::Display>, cause: &str) -> Checked {
    let found = found.map(drop).map_err(|error| error.to_string());
    let holds = found.as_ref().is_err_and(|text| text.contains(cause));
    expect_that(what, &found, holds, &format!("an error about {cause:?}"))
}

pub(super) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Unlike `panic!`, this prints nothing.
pub(super) fn panic_as_asked() -> ! {
    std::panic::resume_unwind(Box::new("as asked"))
}

pub(super) fn expect<T: PartialEq + Debug>(what: &str, found: T, expected: T) -> Result<(), Mismatch> {
    if found == expected {
        return Ok(());
    }
    expect_that(what, &found, false, &format!("{expected:?}"))
}

/// Waits until all processes that are ready have run. One sleep could end together with a pause of the node.
pub(super) async fn settle() {
    for _ in 0..2 {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Empties the mailbox.
pub(super) async fn drain(context: &mut Context) -> Vec<Received> {
    let mut all = Vec::new();
    while let Some(received) = context.recv_timeout(Duration::ZERO).await {
        all.push(received);
    }
    all
}

/// The first byte of a message, which is its number in a drill.
pub(super) fn number_of(received: &Received) -> Option<u8> {
    match received {
        Received::Message(body) => body.first().copied(),
        _ => None,
    }
}
