//! Files in the data folder of the node, against a map.

use std::collections::BTreeMap;

use regatta::disk::DataFolder;

use super::support::{Checked, expect, expect_error};
use crate::dice::Dice;

pub(super) async fn run(mut dice: Dice, folder: DataFolder) -> Checked {
    // Other drills use the same folder.
    let prefix = format!("{:09}", dice.below(1_000_000_000));
    let names = ["-a", "_B.1", &"c".repeat(191)].map(|end| format!("{prefix}{end}"));
    for name in ["", ".a", "a/b", "ß", &"c".repeat(201)] {
        expect_error(name, folder.read(name).await, "cannot be the name")?;
    }
    for name in &names {
        folder.replace(name, Vec::new()).await?;
    }
    let mut files = BTreeMap::from(names.clone().map(|name| (name, Vec::new())));

    for number in 0..20 {
        let name = dice.pick(&names);
        let bytes = vec![number; dice.below(9)];
        let file = folder.file(&name).await?;
        let content = files.entry(name.clone()).or_default();
        let place = dice.below(content.len() + 1);
        expect("the size", file.size().await?, content.len() as u64)?;
        expect(
            "a part",
            file.read_at(place as u64, 3).await?,
            content.iter().copied().skip(place).take(3).collect(),
        )?;

        match dice.below(5) {
            0 => {
                files.remove(&name);
                folder.remove(&name).await?;
            }
            1 => {
                content.clone_from(&bytes);
                folder.replace(&name, bytes).await?;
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
        expect("the content", folder.read(&name).await?.as_ref(), files.get(&name))?;
        let listed = folder.names().await?;
        expect(
            "the names",
            listed.iter().filter(|it| it.starts_with(&prefix)).collect(),
            Vec::from_iter(files.keys()),
        )?;
    }
    Ok(())
}
