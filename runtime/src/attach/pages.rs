//! Joins the pages of a list. A node sends one page for each request.

use std::cmp::Reverse;

use super::names::ListNames;
use super::node::{EntryPage, ListEntries, ListPeers, PeerPage};
use super::process::{ListProcesses, ListTree, ProcessPage, Rank, TreePage};
use super::request::Request;
use super::trace::{ReadTrace, TracePage};

/// Pages of one list. A hostile node would never end it.
const PAGES_MAX: usize = 8_192;

/// A request whose reply is one page of a list.
pub trait Paged: Request + Sized {
    /// The number of rows on a page.
    fn rows(page: &Self::Reply) -> usize;

    /// The request for up to `max` rows behind `page`, which is the reply to this one. `None` if no rows follow, or if
    /// the page has not moved on.
    fn behind(self, page: &Self::Reply, max: u32) -> Option<Self>;

    /// Puts the rows of `earlier` in front of those of `page`.
    fn prepend(page: &mut Self::Reply, earlier: Self::Reply);
}

/// A list that is being read. It does no I/O, so the caller may retry, count costs, or stop early.
///
/// It ends with the list, with enough rows, at a page that does not move on, or after 8,192 pages. The joined reply
/// says whether rows are left, as its last page does.
///
/// ```
/// use regatta::attach::{ListProcesses, Pages};
/// # use regatta::{ClusterNode, Identity, Runtime};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &Identity::generate()?)?;
/// # (0..3_000).for_each(|_| drop(london.runtime().spawn(|_| std::future::pending::<()>())));
/// # let attach = london.attach();
/// let mut pages = Pages::new(ListProcesses { max: 2_500, ..Default::default() }, 2_500);
/// while let Some(request) = pages.request() {
///     pages.add(attach.ask("london", request).await?.reply);
/// }
/// assert_eq!(pages.take().processes.len(), 2_500);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Pages<R: Paged> {
    /// `None` at the end.
    request: Option<R>,
    joined: R::Reply,
    rows_left: u32,
    pages_left: usize,
}

impl<R: Paged> Pages<R> {
    /// Starts with the request for the first page. No page is asked for once there are `rows_max` rows.
    pub fn new(first: R, rows_max: u32) -> Self {
        Self { request: Some(first), joined: R::Reply::default(), rows_left: rows_max, pages_left: PAGES_MAX }
    }

    /// The request for the next page. `None` at the end.
    pub const fn request(&self) -> Option<&R> {
        self.request.as_ref()
    }

    /// Adds the reply to [`request`](Self::request).
    pub fn add(&mut self, mut page: R::Reply) {
        self.rows_left = self.rows_left.saturating_sub(R::rows(&page).try_into().unwrap_or(u32::MAX));
        self.pages_left = self.pages_left.saturating_sub(1);
        let answered = self.request.take().filter(|_| self.rows_left > 0 && self.pages_left > 0);
        self.request = answered.and_then(|request| request.behind(&page, self.rows_left));

        R::prepend(&mut page, self.take());
        self.joined = page;
    }

    /// Takes the pages that were added since the last call, as one.
    pub fn take(&mut self) -> R::Reply {
        std::mem::take(&mut self.joined)
    }
}

/// Implements the methods of [`Paged`] that only need the field with the rows.
macro_rules! rows_in {
    ($page:ty, $rows:ident) => {
        fn rows(page: &$page) -> usize {
            page.$rows.len()
        }

        fn prepend(page: &mut $page, mut earlier: $page) {
            earlier.$rows.append(&mut page.$rows);
            page.$rows = earlier.$rows;
        }
    };
}

impl Paged for ListPeers {
    rows_in!(PeerPage, peers);

    fn behind(self, page: &PeerPage, _: u32) -> Option<Self> {
        let last = page.peers.last().filter(|last| page.more && last.name > self.after)?;
        Some(Self { after: last.name.clone() })
    }
}

impl Paged for ListEntries {
    rows_in!(EntryPage, entries);

    fn behind(self, page: &EntryPage, max: u32) -> Option<Self> {
        let last = page.entries.last().filter(|last| page.more && last.name > self.after)?;
        Some(Self { after: last.name.clone(), max, ..self })
    }
}

impl Paged for ListNames {
    rows_in!(EntryPage, entries);

    fn behind(self, page: &EntryPage, max: u32) -> Option<Self> {
        let last = page.entries.last().filter(|last| page.more && last.name > self.after)?;
        Some(Self { after: last.name.clone(), max, ..self })
    }
}

impl Paged for ListProcesses {
    rows_in!(ProcessPage, processes);

    /// A window has only one page, because each request starts the next window.
    fn behind(self, page: &ProcessPage, max: u32) -> Option<Self> {
        // A page may be empty and still move on: its processes have ended in the meantime.
        let place = |rank: Rank| (Reverse(rank.key), rank.serial);
        let moves_on = page.next.map(place) > self.after.map(place);
        (moves_on && !self.window).then_some(Self { after: page.next, max, ..self })
    }
}

impl Paged for ListTree {
    rows_in!(TreePage, rows);

    fn behind(self, page: &TreePage, max: u32) -> Option<Self> {
        let skip = self.skip.checked_add(page.rows.len().try_into().ok()?)?;
        (page.more && skip > self.skip).then_some(Self { skip, max, ..self })
    }
}

impl Paged for ReadTrace {
    rows_in!(TracePage, events);

    fn behind(self, page: &TracePage, _: u32) -> Option<Self> {
        (page.more && !page.events.is_empty()).then_some(self)
    }
}
