//! Adds entries to a `Cargo.toml`, and keeps its comments and its layout.

use toml_edit::{ArrayOfTables, DocumentMut, Item, Table, TableLike, Value, value};

pub(super) struct Manifest<'a> {
    original: &'a str,
    document: DocumentMut,
    /// The number of tables that were added.
    added: isize,
    is_changed: bool,
}

impl<'a> Manifest<'a> {
    pub(super) fn parse(original: &'a str) -> Result<Self, String> {
        let text = original.replace("\r\n", "\n");
        let document = text.parse().map_err(|error| format!("Cargo.toml cannot be read: {error}"))?;
        Ok(Self { original, document, added: 0, is_changed: false })
    }

    /// The new text; `None` if nothing was added.
    pub(super) fn into_text(self) -> Option<String> {
        // toml_edit keeps neither of these.
        let mark = if self.original.starts_with('\u{feff}') { "\u{feff}" } else { "" };
        let ending = if self.original.contains("\r\n") { "\r\n" } else { "\n" };
        self.is_changed.then(|| format!("{mark}{}", self.document).replace('\n', ending))
    }

    /// Sets a key in the table at `path`. A missing table is added at the end of the file.
    pub(super) fn add_key(&mut self, path: &[&str], key: &str, new: Value) -> Result<(), String> {
        let header = self.lacks_header(path).then(|| self.last_table());

        let mut item = self.document.as_item_mut();
        for name in path {
            let parent = entries(item, path)?;
            if !parent.contains_key(name) {
                let mut table = Table::new();
                table.set_implicit(true);
                // Within an inline table, `insert` makes this table inline too.
                parent.insert(name, table.into());
            }
            item = parent.get_mut(name).expect("the table has this key now");
        }
        if let (Some(mut header), Some(table)) = (header, item.as_table_mut()) {
            // These are tables such as `[dev-dependencies.serde]`, which keep their places.
            header.extend(std::mem::take(table));
            *table = header;
        }

        entries(item, path)?.insert(key, value(new));
        self.is_changed = true;
        Ok(())
    }

    /// Declares a test target without the standard harness, unless it is declared.
    pub(super) fn add_test(&mut self, name: &str) -> Result<(), String> {
        let mut tests = (0..).map_while(|index| self.document.get("test")?.get(index));
        if let Some(test) = tests.find(|test| test.get("name").and_then(Item::as_str) == Some(name)) {
            return match test.get("harness").and_then(Item::as_bool) {
                Some(false) => Ok(()),
                _ => Err(format!("the test `{name}` in Cargo.toml needs `harness = false` to be a suite")),
            };
        }

        let mut test = self.last_table();
        test.insert("name", value(name));
        test.insert("harness", value(false));
        let tests = self.document.entry("test").or_insert(ArrayOfTables::new().into());
        let remedy =
            "the suite does not fit into Cargo.toml; declare each test there under a header `[[test]]`";
        tests.as_array_of_tables_mut().ok_or(remedy)?.push(test);
        self.is_changed = true;
        Ok(())
    }

    /// Whether the table at `path` has no header yet, and is written neither inline nor with dotted keys.
    fn lacks_header(&self, path: &[&str]) -> bool {
        let mut table = self.document.as_table();
        for name in path {
            match table.get(name) {
                Some(Item::Table(inner)) => table = inner,
                Some(_) => return false,
                None => return true,
            }
        }
        table.is_implicit() && !table.is_dotted()
    }

    /// An empty table that follows all other tables, and the comments at the end of the file.
    fn last_table(&mut self) -> Table {
        let comments = self.document.trailing().as_str().unwrap_or_default().trim_end();
        let prefix = if comments.is_empty() { "\n".to_owned() } else { format!("{comments}\n\n") };
        self.document.set_trailing("");
        self.added += 1;

        let mut table = Table::new();
        table.decor_mut().set_prefix(prefix);
        // A file has fewer tables than bytes.
        table.set_position(Some(self.original.len().cast_signed() + self.added));
        table
    }
}

fn entries<'a>(item: &'a mut Item, path: &[&str]) -> Result<&'a mut dyn TableLike, String> {
    item.as_table_like_mut().ok_or_else(|| format!("`{}` in Cargo.toml must be a table", path.join(".")))
}
