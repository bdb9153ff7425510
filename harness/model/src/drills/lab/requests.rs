//! Requests of attach to the node `there`.

use regatta::attach::{Attach, AttachError, Paged, Pages, Request};

pub(in crate::drills) async fn query<R: Request>(
    attach: &Attach,
    request: R,
) -> Result<R::Reply, AttachError> {
    Ok(attach.ask("there", &request).await?.reply)
}

pub(in crate::drills) async fn all_pages<R: Paged>(
    attach: &Attach,
    first: R,
) -> Result<R::Reply, AttachError> {
    let mut pages = Pages::new(first, u32::MAX);
    while let Some(request) = pages.request() {
        pages.add(attach.ask("there", request).await?.reply);
    }
    Ok(pages.take())
}
