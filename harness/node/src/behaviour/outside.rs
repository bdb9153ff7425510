//! A stand-in for a service outside of the cluster, with the faults of the way there.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::fault_point;
use thiserror::Error;
use tokio::time::sleep;

use crate::history::Spawners;

/// A fake of something that your service calls, such as a payment provider. `S` is its state.
///
/// Get it from [`Setup::shared`](super::Setup::shared), and put it behind the trait through which your service calls the real one.
/// The way there and the way back each take 1 to 20 ms. With `fault_points`, which `regatta explore` sets, a request is also
/// refused, slow, handled twice, handled although its answer is lost, or handled long after it has failed.
///
/// In `sim` and `inproc`, all nodes share one fake, which survives their restarts. In the other worlds, each start of a node
/// gets a new fake.
///
/// ```
/// use std::collections::BTreeMap;
/// use std::sync::Arc;
///
/// use regatta_harness::behaviour::{Outside, OutsideError};
///
/// /// What was charged, by the id of the order.
/// #[derive(Default)]
/// struct Bank(BTreeMap<u64, u64>);
///
/// async fn charge(bank: &Arc<Outside<Bank>>, order: u64, cents: u64) -> Result<u64, OutsideError> {
///     bank.call(move |bank| *bank.0.entry(order).or_insert(cents)).await
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let bank = Arc::<Outside<Bank>>::default();
/// assert_eq!(charge(&bank, 7, 250).await, Ok(250));
/// assert_eq!(bank.state().0.len(), 1);
/// # }
/// ```
#[derive(Debug, Default)]
pub struct Outside<S>(Mutex<S>);

/// Why a call to an [`Outside`] has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OutsideError {
    /// The request has had no effect.
    #[error("the outside service has refused the connection; the request has had no effect")]
    Refused,
    /// It has taken effect, or will.
    #[error("the outside service has not answered; the request may have taken effect")]
    NoAnswer,
}

impl<S: Send + 'static> Outside<S> {
    /// Sends a request, which `handle` answers. A request that has left takes effect even if this future is dropped.
    ///
    /// # Errors
    /// Only when a fault point fires.
    pub async fn call<T: Send + 'static>(
        self: &Arc<Self>,
        handle: impl Fn(&mut S) -> T + Send + 'static,
    ) -> Result<T, OutsideError> {
        let Some(fate) = Fate::draw() else {
            sleep(way()).await;
            return Err(OutsideError::Refused);
        };

        let outside = self.clone();
        // The clock faults of the caller do not reach it.
        let handled = Spawners::spawn_outside(async move {
            sleep(fate.arrives_after).await;
            if fate.is_doubled {
                handle(&mut outside.state());
            }
            handle(&mut outside.state())
        });

        if fate.is_lost {
            sleep(GIVEN_UP_AFTER).await;
            return Err(OutsideError::NoAnswer);
        }
        let answer = handled.await.map_err(|_| OutsideError::NoAnswer);
        sleep(way()).await;
        answer
    }

    /// Its state now, for an [audit](super::Behaviours::add_audit).
    pub fn state(&self) -> impl std::ops::DerefMut<Target = S> {
        self.0.lock()
    }
}

/// What happens to a request that is not refused.
#[derive(Clone, Copy)]
struct Fate {
    arrives_after: Duration,
    /// As by a proxy that tries again. The caller gets the second answer.
    is_doubled: bool,
    is_lost: bool,
}

impl Fate {
    fn draw() -> Option<Self> {
        if fault_point!("an outside service refuses a request") {
            return None;
        }
        let is_slow = fault_point!("an outside service is slow");
        Some(Self {
            arrives_after: if is_slow { SLOW_FACTOR * way() } else { way() },
            is_doubled: fault_point!("an outside service handles a request twice"),
            is_lost: fault_point!("the answer of an outside service is lost"),
        })
    }
}

/// In `sim`, the randomness of the system follows from the seed.
fn way() -> Duration {
    Duration::from_millis(1 + RandomState::new().hash_one(()) % 20)
}

/// A slow request takes up to 4 s, so it may arrive after its caller has given up.
const SLOW_FACTOR: u32 = 200;
const GIVEN_UP_AFTER: Duration = Duration::from_secs(1);
