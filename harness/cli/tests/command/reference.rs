//! The pages in `docs/reference` are those of the code. `UPDATE_MANUAL=1` writes them.
//!
//! A page has a generated part between `<!-- generated: NAME -->` and `<!-- end -->`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::folder::Folder;

/// The tables that have a section in `KEYS.md`: its anchor, and the table's place in the schema. Any other table appears
/// in the section of the table that contains it.
const TABLES: [(&str, &str); 20] = [
    ("top-level", ""),
    ("targets", "/$defs/choice-in-group"),
    ("receivers", "/$defs/receiver/oneOf/1"),
    ("trust", "/properties/trust/additionalProperties"),
    ("node", "/properties/node/items"),
    ("process", "/properties/process/items"),
    ("probes", "/properties/process/items/properties/states/additionalProperties"),
    ("step", "/properties/step/items"),
    ("commands", "/properties/step/items/properties/run"),
    ("faults", "/$defs/faults"),
    ("network", "/properties/network"),
    ("packets", "/properties/network/properties/default"),
    ("nemesis", "/properties/nemesis/items"),
    ("command_faults", "/properties/command_faults/additionalProperties"),
    ("expect", "/properties/expect/items"),
    ("snapshot", "/properties/snapshot/items"),
    ("load", "/properties/load/items"),
    ("http-loads", "/properties/load/items/properties/http"),
    ("http-requests", "/$defs/request"),
    ("gate", "/properties/gate/items"),
];

#[test]
#[cfg_attr(not(feature = "ui"), ignore = "the page has the help of `regatta ui`")]
fn the_page_of_commands_has_the_help_of_every_command() {
    // Only a build with planted bugs has `--plant`.
    let parts = assert_current("COMMANDS.md", |_| helps(&Folder::new(), &[], &["--help", "--plant"]));
    assert_eq!(parts, 1);
}

#[test]
fn the_page_of_keys_has_the_schema_and_the_behaviours() {
    let schema = regatta_scenario::schema();
    let behaviours = regatta_scenario::schema_of_behaviours();

    let parts = assert_current("KEYS.md", |name| {
        let place = TABLES.iter().find(|(anchor, _)| *anchor == name);
        let table = place.map_or(&behaviours, |(_, place)| schema.pointer(place).expect(place));
        section(&schema, table)
    });
    assert_eq!(parts, TABLES.len() + 1, "a section for each table, and one for the behaviours");
}

/// The generator follows only the shapes of a schema that it knows, so it could leave a table out.
#[test]
fn the_page_of_keys_names_every_key_and_word_of_the_schema() {
    let page = include_str!("../../../../docs/reference/KEYS.md");
    let code = page.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    let named: BTreeSet<&str> = code.flat_map(|code| code.split(['.', '"'])).collect();

    let schema = regatta_scenario::schema();
    let mut missing = BTreeSet::new();
    let mut places = vec![&schema];
    while let Some(place) = places.pop() {
        let words = list(&place["enum"]).iter().filter_map(Value::as_str);
        missing.extend(keys(place).chain(words).filter(|word| !named.contains(word)));
        places.extend(list(place));
        places.extend(place.as_object().into_iter().flat_map(|table| table.values()));
    }
    assert!(missing.is_empty(), "KEYS.md lacks {missing:?}");
}

/// Returns the number of generated parts.
fn assert_current(name: &str, generate: impl Fn(&str) -> String) -> usize {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(name);
    let page = fs::read_to_string(&path).expect("the page is there");

    let mut parts: Vec<_> = page.split("<!-- generated: ").map(str::to_owned).collect();
    for part in &mut parts[1..] {
        let (name, rest) = part.split_once(" -->").expect("the marker is closed");
        let (_, rest) = rest.split_once("<!-- end -->").expect("the part has an end");
        *part = format!("<!-- generated: {name} -->\n{}\n<!-- end -->{rest}", generate(name));
    }

    let expected = parts.concat();
    if std::env::var_os("UPDATE_MANUAL").is_some() {
        fs::write(path, expected).expect("the page is writable");
    } else {
        assert!(page == expected, "{name} differs from the code. Run this test with UPDATE_MANUAL=1");
    }
    parts.len() - 1
}

/// The help of a command and of its subcommands, without the `known` options.
fn helps(folder: &Folder, command: &[&str], known: &[&str]) -> String {
    let output = folder.command().args(command).arg("--help").env("COLUMNS", "100").output();
    let help = String::from_utf8(output.expect("the command starts").stdout).expect("a text");

    let mut options = known.to_vec();
    let mut subcommands = Vec::new();
    let mut paragraphs: Vec<Vec<&str>> = Vec::new();
    let mut is_known = false;
    for (before, line) in [""].into_iter().chain(help.lines()).zip(help.lines()) {
        let indent = line.len() - line.trim_start().len();
        if before.trim().is_empty() && indent == 0 && !line.is_empty() {
            paragraphs.push(Vec::new());
            is_known = false;
        }
        let paragraph = paragraphs.last_mut().expect("a help begins with a paragraph");

        // An entry begins with its name, after any short form. Its description is indented further.
        match line.split_whitespace().find(|word| !word.ends_with(',')).filter(|_| (1..=6).contains(&indent))
        {
            Some("help") => is_known = true,
            Some(name) if paragraph.first() == Some(&"Commands:") => subcommands.push(name),
            Some(name) if name.starts_with("--") => {
                is_known = known.contains(&name);
                options.push(name);
            }
            _ => {}
        }
        if !is_known && !line.trim().is_empty() {
            paragraph.push(line.trim_end());
        }
    }
    paragraphs.retain(|lines| !matches!(lines[..], [heading] if heading.ends_with(':')));

    let level = if command.len() < 2 { "###" } else { "####" };
    let title = [&["regatta"][..], command].concat().join(" ");
    let text = Vec::from_iter(paragraphs.iter().map(|lines| lines.join("\n"))).join("\n\n");
    let inner = subcommands.into_iter().map(|name| helps(folder, &[command, &[name]].concat(), &options));
    format!("\n{level} `{title}`\n\n```text\n{text}\n```\n{}", inner.collect::<String>())
}

/// The keys of a table: those of which it needs exactly one, and then the others.
fn section(root: &Value, table: &Value) -> String {
    let head = "| Key | Value | Meaning |\n|---|---|---|\n";
    let choices = choices(table);
    let others = keys(table).filter(|key| !choices.contains(key));
    let others: String = others.map(|key| rows(root, table, "", key)).collect();
    if choices.is_empty() {
        return format!("\n{head}{others}");
    }

    let choices: String = choices.iter().map(|key| rows(root, table, "", key)).collect();
    let mut text = format!("\nThe table has exactly one of these keys:\n\n{head}{choices}");
    if !others.is_empty() {
        text += &format!("\nIts other keys are:\n\n{head}{others}");
    }
    text
}

/// The row of a key, and those of the table under it. A link stands for the keys of that table that have a section.
fn rows(root: &Value, table: &Value, above: &str, key: &str) -> String {
    let schema = &table["properties"][key];
    let about = schema["description"].as_str().unwrap_or_else(|| panic!("`{above}{key}` has no description"));
    assert!(!about.starts_with(' '), "`{above}{key}` has a default, but no description");
    let mut about = about.replace("\n ", "\n").replace('\n', "<br>");
    if is_required(table, key) {
        about.insert_str(0, "**Required.** ");
    }

    let kind = value(root, schema);
    let Some((inner, of_each)) = inner_table(root, schema) else {
        return format!("| `{above}{key}` | {kind} | {about} |\n");
    };
    let mut sections = TABLES.iter().filter_map(|(anchor, place)| Some((anchor, root.pointer(place)?)));
    let is_within = |part: &Value| keys(part).all(|key| part["properties"][key] == inner["properties"][key]);
    let (kind, linked) = match sections.find(|(_, part)| is_within(part)) {
        Some((anchor, part)) => (format!("[{kind}](#{anchor})"), part),
        None => (kind, &Value::Null),
    };

    if let [first, second] = choices(inner)[..]
        && linked.is_null()
    {
        about += &format!(" It has either `{first}` or `{second}`.");
    }
    let prefix = format!("{above}{key}.{of_each}");
    let own = keys(inner).filter(|key| linked["properties"][key].is_null());
    let own: String = own.map(|key| rows(root, inner, &prefix, key)).collect();
    format!("| `{above}{key}` | {kind} | {about} |\n{own}")
}

/// The keys of a table, the required ones first.
fn keys(table: &Value) -> impl Iterator<Item = &str> {
    let keys = table["properties"].as_object().into_iter().flatten();
    let mut keys: Vec<_> = keys.map(|(key, _)| key.as_str()).collect();
    keys.sort_by_key(|key| (!is_required(table, key), *key));
    keys.into_iter()
}

fn is_required(table: &Value, key: &str) -> bool {
    list(&table["required"]).iter().any(|it| it == key)
}

fn choices(table: &Value) -> Vec<&str> {
    list(&table["allOf"][0]["oneOf"]).iter().filter_map(|choice| choice["title"].as_str()).collect()
}

/// The table that a value is, or consists of. With it comes `NAME.` if the file names each such table.
fn inner_table<'a>(root: &'a Value, schema: &'a Value) -> Option<(&'a Value, &'static str)> {
    let defined = schema["anyOf"][0]["$ref"].as_str().and_then(|name| root.pointer(&name[1..]));
    let places = [(schema, ""), (&schema["items"], ""), (&schema["additionalProperties"], "NAME.")];
    places.into_iter().chain(defined.map(|it| (it, ""))).find(|(it, _)| it["properties"].is_object())
}

/// What a value may be, in words. It leaves out that a value of the matrix can stand for it.
fn value(root: &Value, schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str() {
        let is_table = root.pointer(&name[1..]).is_some_and(|it| it["properties"].is_object());
        let name = name.trim_start_matches("#/$defs/").replace('-', " ");
        return if is_table { "table".to_owned() } else { name };
    }
    if let [first, others @ ..] = list(&schema["anyOf"]) {
        let mut text = value(root, first);
        for other in others.iter().filter(|other| other["$ref"] != "#/$defs/cell") {
            if other["items"] != *first {
                text += &format!(", or {}", value(root, other));
            } else if text != "nodes" && !text.ends_with("list") {
                text += ", or a list";
            }
        }
        return text;
    }
    if let words @ [_, ..] = list(&schema["enum"]) {
        return Vec::from_iter(words.iter().map(|word| word.to_string().replace('"', "`"))).join(", ");
    }

    // A higher bound is only that of the type that stores the number.
    let highest = schema["maximum"].as_f64().filter(|it| *it < f64::from(u32::MAX));
    match (schema["type"].as_str(), schema["minimum"].as_f64().zip(highest)) {
        _ if !schema["const"].is_null() => format!("`{}`", schema["const"]),
        (Some(_), Some((lowest, highest))) if lowest >= highest => format!("`{lowest}`"),
        (Some(kind), Some((lowest, highest))) => format!("{kind} from {lowest} to {highest}"),
        (Some("array"), _) if schema["items"]["type"] == "object" => "list of tables".to_owned(),
        (Some("array"), _) => "list".to_owned(),
        (Some("object"), _) => "table".to_owned(),
        (Some(kind), _) => kind.to_owned(),
        (None, _) if schema["type"].is_array() => "string".to_owned(),
        (None, _) => "any".to_owned(),
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
