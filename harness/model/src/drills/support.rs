//! What all drills need.

use std::error::Error;
use std::fmt::{self, Debug};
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

/// Unlike `panic!`, this prints nothing.
pub(super) fn panic_as_asked() -> ! {
    std::panic::resume_unwind(Box::new("as asked"))
}

pub(super) fn expect<T: PartialEq + Debug>(what: &str, found: T, expected: T) -> Result<(), Mismatch> {
    if found == expected {
        return Ok(());
    }
    Err(Mismatch { what: what.to_owned(), found: format!("{found:?}"), expected: format!("{expected:?}") })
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
