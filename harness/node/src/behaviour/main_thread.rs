//! Gives a service a thread of its own, as its program would.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread;

use regatta_os::linked::threads;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

/// As much as the main thread of a program has.
const STACK_BYTES: usize = 8 << 20;
/// One for each processor of a simulated machine. tokio's default would follow the quota of the real container.
const WORKERS: usize = 2;

/// Runs a function on a new thread. A panic of that function becomes a panic of the caller.
pub(super) async fn on_own_thread(
    main: impl FnOnce() -> Result<(), String> + Send + 'static,
) -> Result<(), String> {
    let is_simulated = threads::is_on_node();
    let log = tracing::dispatcher::get_default(Clone::clone);
    let (done, result) = oneshot::channel();
    let body = move || {
        let main = || match (is_simulated, threads::is_member()) {
            (true, true) => main(),
            (true, false) => {
                Err("its threads cannot take turns, because a sanitizer has replaced `pthread_create`"
                    .to_owned())
            }
            (false, _) => tracing::dispatcher::with_default(&log, main),
        };
        let _has_ended = done.send(catch_unwind(AssertUnwindSafe(main)));
    };

    let started = thread::Builder::new().name("main".to_owned()).stack_size(STACK_BYTES).spawn(body);
    started.map_err(|error| format!("it has got no thread: {error}"))?;
    result.await.expect("the thread sends a result").unwrap_or_else(|panic| resume_unwind(panic))
}

/// Runs a future on a new thread, within a runtime that has several workers. Dropping the result drops that future.
pub(super) async fn on_own_runtime<F>(main: impl FnOnce() -> F + Send + 'static) -> Result<(), String>
where
    F: Future<Output = Result<(), String>>,
{
    let (_is_wanted, unwanted) = oneshot::channel::<()>();
    on_own_thread(move || {
        let runtime = Builder::new_multi_thread().worker_threads(WORKERS).enable_all().build();
        // As on any node, the tasks of a service go on after its function has returned.
        let runtime =
            Box::leak(Box::new(runtime.map_err(|error| format!("it has got no runtime: {error}"))?));
        runtime.block_on(async {
            tokio::select! {
                biased;
                _ = unwanted => Ok(()),
                result = main() => result,
            }
        })
    })
    .await
}
