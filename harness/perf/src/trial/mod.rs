//! Trials: programs that each run a scenario in a process of their own.
//!
//! | File | Job |
//! |---|---|
//! | `arm` | one trial: starts the program and reads its results |
//! | `turns` | several trials at the same time, of which one at a time measures |
//! | `health` | whether the machine was quiet |
//! | `quota` | how long a CPU quota has stopped the trials |

pub(crate) mod arm;
mod health;
mod quota;
pub(crate) mod turns;

pub use arm::{Arm, NamedFigures};
pub use health::Health;
pub(crate) use health::HealthMonitor;
