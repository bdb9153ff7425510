//! The requests of attach.

mod operations;
mod processes;
#[cfg(feature = "instrument")]
mod reporters;
mod status;
mod tables;
mod traces;

use regatta::attach::{Attach, AttachError, Paged, Pages, Request};

/// Asks the node `there`.
async fn query<R: Request>(attach: &Attach, request: R) -> Result<R::Reply, AttachError> {
    Ok(attach.ask("there", &request).await?.reply)
}

/// Asks the node `there` for one page after the other.
pub(super) async fn all_pages<R: Paged>(attach: &Attach, first: R) -> R::Reply {
    let mut pages = Pages::new(first, u32::MAX);
    while let Some(request) = pages.request() {
        pages.add(attach.ask("there", request).await.expect("it answers").reply);
    }
    pages.take()
}
