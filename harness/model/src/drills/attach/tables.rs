//! Names, groups and factories by prefix and page, and the digests that compare them.

use std::collections::BTreeMap;

use regatta::attach::{Attach, DigestNames, EntryTable, ListEntries, ListNames};
use regatta::{ClusterNode, Pid};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Lab, all_pages, calm, idle, query};
use crate::drills::support::{Checked, expect, expect_like, expect_within, ms};

type Table = BTreeMap<String, Vec<Pid>>;

const NAMES: [&str; 9] = ["a", "aa", "ab", "abc", "b", "ba", "bb", "bc", "c"];

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let attach = here.attach();
    let [mut global, mut local, mut groups, mut factories] = [const { Table::new() }; 4];
    sleep(ms(2_000)).await;

    for name in NAMES {
        let node = dice.pick(&[&here, &there]);
        let pid = idle(node.runtime());
        node.try_register_global(name, pid)?;
        global.insert(name.to_owned(), vec![pid]);
        local.extend((node.name() == "there").then(|| (name.to_owned(), vec![pid])));

        for _ in 0..dice.pick(&[0, 1, 3, 10]) {
            let runtime = dice.pick(&[here.runtime(), there.runtime()]);
            let member = idle(runtime);
            runtime.join_group(name, member)?;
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
            list(&mut dice, &attach, kind, &table).await?;
        }
    }
    digests(&mut dice, &attach, &here).await?;

    if dice.happens(0.3) { long_names(&mut lab, &attach, &there).await } else { Ok(()) }
}

/// More than fit into one frame.
async fn long_names(lab: &mut Lab, attach: &Attach, there: &ClusterNode) -> Checked {
    let pid = idle(there.runtime());
    (0..300).try_for_each(|number| there.try_register_global(format!("{number:0255}"), pid))?;
    let request = ListEntries { prefix: "0".into(), max: 1_000, ..Default::default() };
    expect_within("the bytes of a page", attach.ask("there", &request).await?.bytes, 32_768..=34_000)?;
    expect("the long names", all_pages(attach, request).await?.entries.len(), 300)?;

    let late = lab.node_with("late", |it| it.hidden(true))?;
    late.connect(there.local_addr()?).await?;
    expect(
        "those that a new node has",
        late.global_names().iter().filter(|(name, _)| name.len() == 255).count(),
        300,
    )
}

async fn list(dice: &mut Dice, attach: &Attach, kind: EntryTable, table: &Table) -> Checked {
    let prefix = dice.pick(&["", "", "a", "ab", "b", "d"]);
    let exact = dice.happens(0.3);
    let max = dice.within(1..=4) as usize;
    let request = ListEntries {
        table: kind.into(),
        prefix: prefix.into(),
        after: String::new(),
        max: max as u32,
        exact,
    };
    let names: Vec<_> =
        table.keys().filter(|name| if exact { *name == prefix } else { name.starts_with(prefix) }).collect();

    let first = query(attach, request.clone()).await?;
    expect("the first page", (first.entries.len(), first.more), (names.len().min(max), names.len() > max))?;
    let entries = all_pages(attach, request).await?.entries;
    expect("the names", entries.iter().map(|entry| &entry.name).collect(), names)?;

    for entry in entries {
        let mut pids = table[&entry.name].clone();
        pids.sort_unstable();
        let mut homes: Vec<_> = pids.iter().map(|pid| pid.incarnation().raw()).collect();
        homes.dedup();

        expect(
            "count and nodes",
            (entry.count, entry.homes, entry.digest == 0),
            (pids.len() as u64, homes, pids.is_empty()),
        )?;
        expect("the processes", entry.processes, pids.into_iter().take(8).map(Into::into).collect())?;
        if matches!(kind, EntryTable::GlobalNames | EntryTable::Groups) {
            expect("the seconds since its change", entry.since_ns / 1_000_000_000, 1)?;
        }
    }
    Ok(())
}

async fn digests(dice: &mut Dice, attach: &Attach, here: &ClusterNode) -> Checked {
    let request = DigestNames { digests: true };
    let before = query(attach, request.clone()).await?.digests;
    let whole = here.global_names_digest();
    expect(
        "two nodes have equal digests",
        attach.ask("here", &request).await?.reply.digests == before,
        true,
    )?;

    let name = format!("new {}", dice.below(1_000));
    here.try_register_global(&name, idle(here.runtime()))?;
    calm().await;
    let after = query(attach, request).await?.digests;
    let buckets: Vec<u32> = (0..)
        .zip(before.iter().zip(after))
        .filter(|(_, (before, after))| *before != after)
        .map(|(bucket, _)| bucket)
        .collect();
    expect("the digests that change", (buckets.len(), here.global_names_digest() != whole), (1, true))?;

    let listed = all_pages(attach, ListNames { buckets, ..Default::default() }).await?.entries;
    expect_like!("the names of that bucket", listed.as_slice(), [.., last] if last.name == name && listed.len() < NAMES.len())?;
    expect(
        "the names of all buckets",
        all_pages(attach, ListNames::default()).await?.entries.len(),
        NAMES.len() + 1,
    )?;
    here.unregister_global(&name);
    expect("the digest without the name", here.global_names_digest(), whole)
}
