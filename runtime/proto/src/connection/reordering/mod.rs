//! Tells packets that were overtaken from packets that were lost.
//!
//! QUIC takes a packet for lost once three later ones are acknowledged. It sends the content again, and CUBIC cuts its
//! window. Higher thresholds would delay the repair of every real loss, and quinn-proto fixes them when a connection opens.
//! So the thresholds stay, and only the cut is avoided: the receiver reports the packets that arrived late, and the sender's
//! congestion controller forgives their loss.
//!
//! Acknowledgements cannot serve as these reports. quinn-proto forgets a packet that it takes for lost, and does not
//! acknowledge a packet that more than 128 others have overtaken.
//!
//! | File | Job |
//! |---|---|
//! | `tap` | learns the number of each authentic packet |
//! | `arrivals` | the receiver: which late packets to report, and when |
//! | `departures` | the sender: which packets need not arrive |
//! | `losses` | the sender: which losses CUBIC hears of, and when |

mod arrivals;
mod departures;
mod losses;
mod tap;

pub(crate) use self::arrivals::Arrivals;
pub(crate) use self::departures::Departures;
pub(crate) use self::losses::{Loss, Losses};
pub(crate) use self::tap::Tap;
