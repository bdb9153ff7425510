//! The verbs `node`, `attach` and `top` of the command `regatta`. Each writes to the standard streams, and returns an exit
//! code. `support` has what they share.

mod attach;
mod node;
mod signals;
mod support;
mod top;

pub use attach::AttachArgs;
pub use node::NodeArgs;
pub use signals::StopSignals;
pub use support::without_suite_options;
pub use top::TopArgs;
