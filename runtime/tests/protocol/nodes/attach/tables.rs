//! Names, groups and factories by prefix and page, and the digests that compare them.

use std::collections::BTreeMap;

use fastrand::Rng;
use regatta::Pid;
use regatta::attach::{Attach, DigestNames, EntryTable, ListEntries, ListNames};
use tokio::time::sleep;

use super::{all_pages, query};
use crate::protocol::nodes::processes::idle;
use crate::protocol::nodes::world::{addr, assert_within, calm, ms, pick, seeded};

type Table = BTreeMap<String, Vec<Pid>>;

const NAMES: [&str; 9] = ["a", "aa", "ab", "abc", "b", "ba", "bb", "bc", "c"];

#[test]
fn names_groups_and_factories_are_listed_by_prefix_and_page() {
    seeded(async |rng, world| {
        let (here, there) = world.pair().await;
        let attach = here.attach();
        let [mut global, mut local, mut groups, mut factories] = [const { Table::new() }; 4];
        sleep(ms(2_000)).await;

        for name in NAMES {
            let node = pick(rng, &[&here, &there]);
            let pid = idle(node.runtime());
            node.try_register_global(name, pid).expect("the name is free");
            global.insert(name.to_owned(), vec![pid]);
            local.extend((node.name() == "there").then(|| (name.to_owned(), vec![pid])));

            for _ in 0..pick(rng, &[0, 1, 3, 10]) {
                let runtime = pick(rng, &[here.runtime(), there.runtime()]);
                let member = idle(runtime);
                runtime.join_group(name, member).expect("it joins");
                groups.entry(name.to_owned()).or_default().push(member);
            }
            there.register_spawnable(name, |runtime, _| idle(runtime));
            factories.insert(name.to_owned(), Vec::new());
        }
        sleep(ms(1_100)).await;

        for (kind, table) in [
            (EntryTable::GlobalNames, global),
            (EntryTable::Groups, groups),
            (EntryTable::LocalNames, local),
            (EntryTable::Factories, factories),
        ] {
            for _ in 0..4 {
                list(rng, &attach, kind, &table).await;
            }
        }
    });
}

#[test]
fn more_names_than_fit_into_a_frame_are_paged_and_reach_a_new_node() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let attach = here.attach();
        let pid = idle(there.runtime());
        (0..300)
            .try_for_each(|number| there.try_register_global(format!("{number:0255}"), pid))
            .expect("the name is free");
        let request = ListEntries { prefix: "0".into(), max: 1_000, ..Default::default() };
        assert_within(
            attach.ask("there", &request).await.expect("it answers").bytes,
            32_768..=34_000,
            "the bytes of a page",
        );
        assert_eq!(all_pages(&attach, request).await.entries.len(), 300);

        let late = world.node_with("late", |it| it.hidden(true));
        late.connect(addr(&there)).await.expect("the dial succeeds");
        assert_eq!(
            late.global_names().iter().filter(|(name, _)| name.len() == 255).count(),
            300,
            "those that a new node has"
        );
    });
}

#[test]
fn a_new_name_changes_the_digest_of_one_bucket() {
    seeded(async |rng, world| {
        let (here, there) = world.pair().await;
        let attach = here.attach();
        for name in NAMES {
            let node = pick(rng, &[&here, &there]);
            node.try_register_global(name, idle(node.runtime())).expect("the name is free");
        }
        calm().await;

        let request = DigestNames { digests: true };
        let before = query(&attach, request.clone()).await.expect("it answers").digests;
        let whole = here.global_names_digest();
        assert!(
            attach.ask("here", &request).await.expect("it answers").reply.digests == before,
            "two nodes have equal digests"
        );

        let name = format!("new {}", rng.usize(..1_000));
        here.try_register_global(&name, idle(here.runtime())).expect("the name is free");
        calm().await;
        let after = query(&attach, request).await.expect("it answers").digests;
        let buckets: Vec<u32> = (0..)
            .zip(before.iter().zip(after))
            .filter(|(_, (before, after))| *before != after)
            .map(|(bucket, _)| bucket)
            .collect();
        assert_eq!(
            (buckets.len(), here.global_names_digest() != whole),
            (1, true),
            "the digests that change"
        );

        let listed = all_pages(&attach, ListNames { buckets, ..Default::default() }).await.entries;
        let found = listed.as_slice();
        assert!(
            matches!(&found, [.., last] if last.name == name && listed.len() < NAMES.len()),
            "the names of that bucket: {found:?}"
        );
        assert_eq!(
            all_pages(&attach, ListNames::default()).await.entries.len(),
            NAMES.len() + 1,
            "the names of all buckets"
        );
        here.unregister_global(&name);
        assert_eq!(here.global_names_digest(), whole, "the digest without the name");
    });
}

/// Compares a random part of a table with the pages of the node.
async fn list(rng: &mut Rng, attach: &Attach, kind: EntryTable, table: &Table) {
    let prefix = pick(rng, &["", "", "a", "ab", "b", "d"]);
    let exact = rng.f64() < 0.3;
    let max = rng.usize(1..=4);
    let request = ListEntries {
        table: kind.into(),
        prefix: prefix.into(),
        after: String::new(),
        max: max as u32,
        exact,
    };
    let names: Vec<_> =
        table.keys().filter(|name| if exact { *name == prefix } else { name.starts_with(prefix) }).collect();

    let first = query(attach, request.clone()).await.expect("it answers");
    assert_eq!((first.entries.len(), first.more), (names.len().min(max), names.len() > max));
    let entries = all_pages(attach, request).await.entries;
    assert_eq!(entries.iter().map(|entry| &entry.name).collect::<Vec<_>>(), names);

    for entry in entries {
        let mut pids = table[&entry.name].clone();
        pids.sort_unstable();
        let mut homes: Vec<_> = pids.iter().map(|pid| pid.incarnation().raw()).collect();
        homes.dedup();

        assert_eq!(
            (entry.count, entry.homes, entry.digest == 0),
            (pids.len() as u64, homes, pids.is_empty()),
            "count and nodes"
        );
        assert_eq!(entry.processes, pids.into_iter().take(8).map(Into::into).collect::<Vec<_>>());
        if matches!(kind, EntryTable::GlobalNames | EntryTable::Groups) {
            assert_eq!(entry.since_ns / 1_000_000_000, 1, "the seconds since its change");
        }
    }
}
