//! What a folder promises without a crash.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use futures_util::FutureExt as _;

use super::DataFolder;

type Result<T = ()> = std::io::Result<T>;

async fn text(folder: &DataFolder, name: &str) -> Result<Option<String>> {
    Ok(folder.read(name).await?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

#[tokio::test]
async fn files_are_appended_to_truncated_replaced_and_removed() -> Result {
    let root = tempfile::tempdir()?;
    let folder = DataFolder::open(root.path().join("not/there/yet"))?;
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
async fn an_operation_that_is_dropped_does_not_run_beside_later_ones() -> Result {
    let root = tempfile::tempdir()?;
    let folder = DataFolder::open(&root)?;
    let file = folder.file("log").await?;

    let _dropped = file.append(vec![1; 4 << 20]).now_or_never();
    assert_eq!(folder.read("log").await?.map(|bytes| bytes.len()), Some(4 << 20));
    Ok(())
}

#[tokio::test]
async fn after_random_changes_a_folder_has_what_was_written_to_it() -> Result {
    let names = ["a-a", "a_B.1", &"c".repeat(200)].map(str::to_owned);
    for seed in 0..20 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut below = |count: usize| random.usize(..count);
        let root = tempfile::tempdir()?;
        let folder = DataFolder::open(&root)?;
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
