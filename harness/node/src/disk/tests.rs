//! The simulated disk does what real files do, and a crash leaves what the API says.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use futures_util::FutureExt as _;
use regatta::disk::DataFolder;
use regatta_scenario::random::Random;
use tokio::time::timeout;

use super::simulated::SimDisk;

type Result<T = ()> = std::io::Result<T>;

async fn text(folder: &DataFolder, name: &str) -> Result<Option<String>> {
    Ok(folder.read(name).await?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// All that the API promises without a crash.
async fn keeps_its_promises(folder: DataFolder) -> Result {
    assert_eq!(folder.read("log").await?, None);
    let log = folder.file("log").await?;
    log.append("one ").await?;
    assert_eq!(log.read_at(1, 2).await?, b"ne");
    log.append("two").await?;
    assert_eq!(log.read_at(4, usize::MAX).await?, b"two");
    assert_eq!(log.read_at(u64::MAX, 1).await?, b"");

    log.truncate(100).await?;
    assert_eq!(log.size().await?, 7);
    log.truncate(3).await?;
    folder.file("log").await?.append("!").await?;
    log.sync().await?;
    assert_eq!(text(&folder, "log").await?.as_deref(), Some("one!"));

    folder.replace("log", "new").await?;
    log.append("?").await?;
    assert_eq!(text(&folder, "log").await?.as_deref(), Some("new"));
    assert_eq!(log.read_at(0, 9).await?, b"one!?", "an open file stays the old one");

    folder.replace("a.1", "").await?;
    assert_eq!(folder.names().await?, ["a.1", "log"]);
    folder.remove("log").await?;
    folder.remove("log").await?;
    assert_eq!(folder.names().await?, ["a.1"]);

    folder.replace(&"x".repeat(200), "").await?;
    for name in ["", ".", "..", ".hidden", "a/b", "ä", &"x".repeat(201)] {
        assert_eq!(
            folder.file(name).await.map(drop).map_err(|error| error.kind()),
            Err(ErrorKind::InvalidInput)
        );
        let error = folder.read(name).await.expect_err("it is no name");
        assert!(error.to_string().contains("cannot be the name"), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn real_files_keep_the_promises_of_the_api() -> Result {
    let root = tempfile::tempdir()?;
    keeps_its_promises(DataFolder::open(root.path().join("not/there/yet"))?).await
}

#[tokio::test(start_paused = true)]
async fn simulated_files_keep_the_promises_of_the_api() -> Result {
    keeps_its_promises(SimDisk::new(Random::new(1)).mount()).await
}

#[tokio::test]
async fn a_real_operation_that_is_dropped_does_not_run_beside_later_ones() -> Result {
    let root = tempfile::tempdir()?;
    let folder = DataFolder::open(&root)?;
    let file = folder.file("log").await?;

    let _dropped = file.append(vec![1; 4 << 20]).now_or_never();
    assert_eq!(folder.read("log").await?.map(|bytes| bytes.len()), Some(4 << 20));
    Ok(())
}

/// What crashes leave of the file `f`, which holds `old` durably before `work` runs.
async fn after_crashes(work: impl AsyncFn(&DataFolder) -> Result) -> Result<BTreeSet<String>> {
    let mut left = BTreeSet::new();
    for seed in 0..400 {
        let disk = SimDisk::new(Random::new(seed));
        disk.mount().replace("f", "old").await?;
        work(&disk.mount()).await?;
        disk.crash();
        left.extend(text(&disk.mount(), "f").await?);
    }
    Ok(left)
}

fn set<const N: usize>(texts: [&str; N]) -> BTreeSet<String> {
    texts.map(str::to_owned).into()
}

#[tokio::test(start_paused = true)]
async fn a_crash_keeps_what_is_synced_and_keeps_loses_or_tears_the_rest() -> Result {
    let left = after_crashes(async |folder| {
        let file = folder.file("f").await?;
        file.append("+").await?;
        file.sync().await?;
        file.append("ab").await
    });
    assert_eq!(left.await?, set(["old+", "old+a", "old+ab", "old+a\0", "old+\0\0"]));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_crash_may_keep_a_later_change_and_lose_an_earlier_one() -> Result {
    let left = after_crashes(async |folder| {
        let file = folder.file("f").await?;
        file.truncate(0).await?;
        file.append("a").await?;
        file.append("b").await
    });
    let left = left.await?;
    assert!(left.is_superset(&set(["old", "", "ab", "\0b", "abd"])), "{left:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_crash_during_a_replacement_leaves_the_old_file_or_the_new_one() -> Result {
    let left = after_crashes(async |folder| {
        timeout(Duration::from_millis(3), folder.replace("f", "new")).await.unwrap_or(Ok(()))
    });
    assert_eq!(left.await?, set(["new", "old"]));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_sync_does_not_cover_what_is_appended_while_it_runs() -> Result {
    let left = after_crashes(async |folder| {
        let file = folder.file("f").await?;
        file.append("a").await?;
        tokio::try_join!(biased; file.sync(), file.append("b")).map(drop)
    });
    assert_eq!(left.await?, set(["olda", "olda\0", "oldab"]));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn only_the_last_1024_changes_of_a_file_can_be_lost() -> Result {
    let mut sizes = BTreeSet::new();
    for seed in 0..8 {
        let disk = SimDisk::new(Random::new(seed));
        let file = disk.mount().file("f").await?;
        for _ in 0..1030 {
            file.append("x").await?;
        }

        disk.crash();
        sizes.insert(disk.mount().file("f").await?.size().await?);
    }
    assert_eq!(sizes.first(), Some(&6));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn what_was_opened_before_a_crash_cannot_write_after_it() -> Result {
    let disk = SimDisk::new(Random::new(1));
    let folder = disk.mount();
    let file = folder.file("f").await?;
    disk.crash();

    assert!(file.append("late").await.is_err() && folder.replace("f", "late").await.is_err());
    assert_eq!(text(&disk.mount(), "f").await?.as_deref(), Some(""));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_simulated_disk_gets_full() -> Result {
    let file = SimDisk::new(Random::new(1)).mount().file("f").await?;
    file.append("x").await?;
    let refused = file.append(vec![0; 256 << 20]).await;
    assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::StorageFull));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn after_random_changes_a_folder_has_what_was_written_to_it() -> Result {
    let names = ["a-a", "a_B.1", &"c".repeat(200)].map(str::to_owned);
    for seed in 0..20 {
        let mut random = Random::new(seed);
        let mut below = |count: usize| random.below(count as u64) as usize;
        let folder = SimDisk::new(Random::new(seed)).mount();
        for name in &names {
            folder.replace(name, Vec::new()).await?;
        }
        let mut files = BTreeMap::from(names.clone().map(|name| (name, Vec::new())));

        for number in 0..20 {
            let name = &names[below(names.len())];
            let bytes = vec![number; below(9)];
            let file = folder.file(name).await?;
            let content = files.entry(name.clone()).or_default();
            let place = below(content.len() + 1);
            let part: Vec<u8> = content.iter().copied().skip(place).take(3).collect();
            assert_eq!(file.size().await?, content.len() as u64, "seed {seed}");
            assert_eq!(file.read_at(place as u64, 3).await?, part, "seed {seed}");

            match below(5) {
                0 => {
                    files.remove(name);
                    folder.remove(name).await?;
                }
                1 => {
                    content.clone_from(&bytes);
                    folder.replace(name, bytes).await?;
                }
                2 => {
                    content.truncate(place);
                    file.truncate(place as u64).await?;
                }
                _ => {
                    content.extend(&bytes);
                    file.append(bytes).await?;
                    file.sync().await?;
                }
            }
            assert_eq!(folder.read(name).await?.as_ref(), files.get(name), "seed {seed}");
            assert_eq!(folder.names().await?, Vec::from_iter(files.keys().cloned()), "seed {seed}");
        }
    }
    Ok(())
}
