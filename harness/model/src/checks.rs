//! What drills and patterns need to compare results themselves.

use std::error::Error;
use std::fmt::{self, Debug};
use std::panic::Location;
use std::time::Duration;

use regatta::{Context, Received};
use tokio::time::sleep;

pub(crate) type Checked<T = ()> = Result<T, Mismatch>;

/// The first result that differs from the reference.
pub(crate) struct Mismatch {
    what: String,
    found: String,
    expected: String,
    /// Whether a fault between nodes could explain it.
    pub(crate) needs_calm: bool,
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
        Self { what, found: format!("\"{error}\""), expected: "a success".to_owned(), needs_calm: true }
    }
}

/// Unlike `panic!`, this prints nothing.
pub(crate) fn panic_as_asked() -> ! {
    std::panic::resume_unwind(Box::new("as asked"))
}

pub(crate) fn expect<T: PartialEq + Debug>(what: &str, found: T, expected: T) -> Result<(), Mismatch> {
    if found == expected {
        return Ok(());
    }
    Err(Mismatch {
        what: what.to_owned(),
        found: format!("{found:?}"),
        expected: format!("{expected:?}"),
        needs_calm: false,
    })
}

/// [`expect`] for a promise that holds only while the nodes hear each other.
pub(crate) fn expect_if_calm<T: PartialEq + Debug>(what: &str, found: T, expected: T) -> Checked {
    expect(what, found, expected).map_err(|mismatch| Mismatch { needs_calm: true, ..mismatch })
}

/// Waits until all processes that are ready have run. One sleep could end together with a pause of the node.
pub(crate) async fn settle() {
    for _ in 0..2 {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Empties the mailbox.
pub(crate) async fn drain(context: &mut Context) -> Vec<Received> {
    let mut all = Vec::new();
    while let Some(received) = context.recv_timeout(Duration::ZERO).await {
        all.push(received);
    }
    all
}

/// The first byte of a message, which is its number in a drill.
pub(crate) fn number_of(received: &Received) -> Option<u8> {
    match received {
        Received::Message(body) => body.first().copied(),
        _ => None,
    }
}
