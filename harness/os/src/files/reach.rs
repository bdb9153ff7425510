//! Notices a fault of the disk that does not reach the files of a program. Such a run must not pass.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use regatta_text::name_text;

#[derive(Debug, Default)]
pub(super) struct Reach {
    nodes: BTreeMap<String, Storage>,
    /// The message on the first fault that has missed. Its first line is the same for each seed.
    pub(super) miss: Option<String>,
    /// On the files that power cuts have removed from `/tmp`, or that a new container lacks.
    pub(super) notes: BTreeSet<String>,
}

/// What a program has done that shows where it keeps its data.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Storing<'a> {
    WritesData,
    WritesTemporary(&'a Path),
    SyncsTemporary(&'a Path),
    /// The path lies in a container, but in none of its volumes.
    SyncsContainer(&'a Path),
}

#[derive(Debug, Default)]
struct Storage {
    /// Why the data folder has lost its model.
    unfollowed: Option<String>,
    has_written_data: bool,
    /// Whether the power was cut since the node last started.
    has_lost_power: bool,
    /// The first such files in `/tmp`, where many servers keep their data by default.
    written_temporary: Option<PathBuf>,
    synced_temporary: Option<PathBuf>,
    synced_in_container: Option<PathBuf>,
}

impl Reach {
    pub(super) fn note(&mut self, node: &str, storing: Storing<'_>) {
        let it = self.nodes.entry(node.to_owned()).or_default();
        match storing {
            Storing::WritesData => it.has_written_data = true,
            Storing::WritesTemporary(path) => _ = it.written_temporary.get_or_insert_with(|| path.into()),
            Storing::SyncsTemporary(path) => _ = it.synced_temporary.get_or_insert_with(|| path.into()),
            Storing::SyncsContainer(path) => _ = it.synced_in_container.get_or_insert_with(|| path.into()),
        }
    }

    pub(super) fn lose_model(&mut self, node: &str, why: String) {
        self.nodes.entry(node.to_owned()).or_default().unfollowed.get_or_insert(why);
    }

    /// A fault acts on a node's data folder, which it can do only through the model.
    pub(super) fn need_model(&mut self, node: &str) {
        if let Some(why) = self.nodes.get(node).and_then(|it| it.unfollowed.as_ref()) {
            self.miss.get_or_insert_with(|| {
                format!(
                    "a fault cannot reach the data folder of `{node}`\n\
                     the harness cannot follow that folder: {why}\n\
                     let the program store less there, and nothing that its owner may not read"
                )
            });
        }
    }

    /// `hidden` is what may have made files durable unseen.
    pub(super) fn cut_power(&mut self, node: &str, hidden: Option<&str>) {
        self.need_model(node);
        let it = self.nodes.entry(node.to_owned()).or_default();
        it.has_lost_power = true;
        let start = format!("a power cut cannot reach the files of `{node}`");
        let advice = |path: &Path| {
            format!(
                "`{}` is outside the data folder; let the program keep its data in `{{{{data}}}}`",
                name_text(path)
            )
        };

        if let Some(hidden) = hidden {
            self.miss.get_or_insert(format!(
                "{start}\nthe harness cannot see {hidden}; test power cuts without the linked service, or run that as a program"
            ));
        }
        // A file that is never synced may be a mere log, and a program with other data may sync a temporary file.
        match (it.synced_temporary.as_deref(), it.written_temporary.as_deref(), it.has_written_data) {
            (Some(path), _, false) => _ = self.miss.get_or_insert(format!("{start}\n{}", advice(path))),
            (Some(path), _, true) | (None, Some(path), _) => {
                self.notes.insert(format!("a power cut has emptied `/tmp` on `{node}`: {}", advice(path)));
            }
            (None, None, _) => {}
        }
    }

    pub(super) fn replace_container(&mut self, node: &str) {
        if let Some(path) = self.nodes.get(node).and_then(|it| it.synced_in_container.as_ref()) {
            self.notes.insert(format!(
                "`{node}` has synced `{}`, and has lost it at a restart; if it needs that file, list its folder in `volumes`",
                name_text(path)
            ));
        }
    }

    /// Whether a node that starts has an empty `/tmp`, as on a system that keeps that folder in memory.
    pub(super) fn take_power_cut(&mut self, node: &str) -> bool {
        self.nodes.get_mut(node).is_some_and(|it| std::mem::take(&mut it.has_lost_power))
    }

    /// The nodes whose programs have written to `/tmp`.
    pub(super) fn users_of_tmp(&self) -> impl Iterator<Item = &String> {
        self.nodes.iter().filter(|(_, it)| it.written_temporary.is_some()).map(|(node, _)| node)
    }
}
