//! Which node a task of tokio belongs to in a simulation whose nodes share one runtime, as on macOS: the one whose code has spawned it.
//!
//! Tokio's hook for spawns needs a compiler flag. But the ids of tasks ascend, and the simulated system sees each task being
//! allocated just after it has got its id. Another id is drawn then, as a mark: a task belongs to the node of the next mark.

use std::cell::RefCell;
use std::io;
// Not that of parking_lot, which may allocate while it waits.
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use regatta_os::allocation::uncounted;
use regatta_os::linked;
use tokio::runtime::{Builder, Handle};
use tokio::task::{Id, JoinHandle, try_id};

/// Marks that are kept, at 24 bytes each. Later tasks have no node.
const MARKS_MAX: usize = 1 << 22;

thread_local! {
    static SPAWNERS: RefCell<Option<Arc<Spawners>>> = const { RefCell::new(None) };
}

/// A node, or `None` for the harness.
type Spawner = Option<Arc<str>>;

/// Those of the tasks of one simulation.
pub(crate) struct Spawners {
    /// A runtime that has ended. A spawn on it draws an id, and does nothing else.
    ids: Handle,
    /// The runtime of the harness, which no fault reaches.
    outside: parking_lot::Mutex<Option<Handle>>,
    /// By ascending id. Neighbours have different spawners.
    marks: Mutex<Vec<(Id, Spawner)>>,
}

impl Spawners {
    pub(crate) fn new() -> io::Result<Arc<Self>> {
        let ids = Builder::new_current_thread().build()?.handle().clone();
        Ok(Arc::new(Self { ids, outside: None.into(), marks: Mutex::default() }))
    }

    /// The runtime keeps this alive, so it must be taken out at the end of the run.
    pub(crate) fn set_outside(&self, runtime: Option<Handle>) {
        *self.outside.lock() = runtime;
    }

    /// Covers the tasks that this thread spawns or runs from now on.
    pub(crate) fn adopt_thread(self: &Arc<Self>) {
        SPAWNERS.set(Some(self.clone()));
    }

    /// Notes the spawner of the latest task. The caller must use the [real](linked::real) system, because this spawns too.
    pub(crate) fn note(spawner: Spawner) {
        let Some(spawners) = Self::of_thread() else { return };
        uncounted(|| {
            let mut marks = spawners.marks();
            if marks.len() < MARKS_MAX {
                marks.pop_if(|(_, last)| *last == spawner);
                marks.push((spawners.ids.spawn(async {}).id(), spawner));
            }
        });
    }

    /// Spawns a task that belongs to no node.
    pub(crate) fn spawn_outside<T: Send + 'static>(
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        linked::real(|| {
            let outside = Self::of_thread().and_then(|spawners| spawners.outside.lock().clone());
            let task = outside.unwrap_or_else(Handle::current).spawn(task);
            if !linked::HAS_SOCKETS {
                Self::note(None);
            }
            task
        })
    }

    /// The spawner of the task that this thread runs, if it runs a known one.
    pub(super) fn of_current_task() -> Option<Spawner> {
        if linked::HAS_SOCKETS {
            return None;
        }
        let task = try_id()?;
        let spawners = Self::of_thread()?;
        let marks = spawners.marks();
        let next = marks.partition_point(|(mark, _)| *mark < task);
        marks.get(next).map(|(_, spawner)| spawner.clone())
    }

    fn of_thread() -> Option<Arc<Self>> {
        SPAWNERS.try_with(|spawners| spawners.borrow().clone()).ok().flatten()
    }

    fn marks(&self) -> MutexGuard<'_, Vec<(Id, Spawner)>> {
        self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
