//! What a shutdown runs and frees.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use regatta::prelude::*;

use super::world::{Naming, Worker, each_setting};

#[test]
fn a_unique_server_runs_terminate_when_its_runtime_shuts_down() {
    each_setting(|caller| async move {
        let mut all_counts = Vec::new();
        for node in [&caller.b, &caller.c] {
            let name = format!("{}/{}", caller.name, node.name());
            let worker = caller.worker(node, Naming::Local);
            all_counts.push(worker.counts.clone());
            node.run_unique_server::<Worker>(&name, Quorum::default(), move |_| worker.clone())
                .expect("a name");
            caller.a.settled(|a| a.whereis_global(&name).is_some()).await;
            caller.ctx.call(&ServerRef::<Worker>::global(&name).expect("a name"), ()).await.expect("it runs");
        }

        // Without and with a shutdown of the node.
        if caller.meet().await {
            caller.b.runtime().shutdown().await;
            caller.c.shutdown();
            caller.c.runtime().shutdown().await;
        }
        caller.meet().await;
        assert_eq!(Vec::from_iter(all_counts.iter().map(|counts| counts.terminated.load(SeqCst))), [1, 1]);
    });
}

#[test]
fn a_shutdown_drops_the_factories_that_hold_their_node() {
    each_setting(|caller| async move {
        let all_counts = [&caller.b, &caller.c].map(|node| caller.worker(node, Naming::Local).offer());
        if caller.meet().await {
            caller.b.runtime().shutdown().await;
            caller.c.shutdown();
            caller.c.ended().await;
        }
        caller.meet().await;

        assert_eq!(all_counts.each_ref().map(Arc::strong_count), [1, 1]);
        assert_eq!(
            Arc::strong_count(&caller.worker(&caller.c, Naming::Local).offer()),
            1,
            "one that comes too late"
        );
    });
}
