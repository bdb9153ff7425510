//! Times, lists and tables.

use std::fmt::Display;
use std::time::{Duration, SystemTime};

use regatta::NodeName;
use regatta_console::output::Output;
use regatta_text::{columns, units};
use time::OffsetDateTime;

const UNITS: [(&str, u64); 4] = [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)];

/// Longer than any certificate can be valid.
const DURATION_MAX: Duration = Duration::from_secs(u32::MAX as u64 * 86_400);

/// Reads a duration of at least a second, such as `90s`, `1h30m` or `30d`.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let duration = units::duration_at_most(text, DURATION_MAX)?;
    if duration < Duration::from_secs(1) {
        return Err("the least is 1s".to_owned());
    }
    Ok(duration)
}

/// Reads the name of a cluster.
pub(super) fn cluster(text: &str) -> Result<String, String> {
    text.parse::<NodeName>().map_err(|error| format!("a cluster is named like a node, and {error}"))?;
    Ok(text.to_owned())
}

/// Reads a shell command. An empty one, as from a variable that is not set, would succeed without doing anything.
pub(super) fn command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("the command is empty") } else { Ok(text.to_owned()) }
}

/// A time and its distance from now: `2030-01-31 23:59 UTC (in 12h)`.
pub(super) fn when(time: SystemTime) -> String {
    let rounded = |distance: Duration| {
        let (unit, seconds) =
            UNITS.into_iter().find(|(_, seconds)| distance.as_secs() >= 2 * seconds).unwrap_or(("s", 1));
        format!("{:.0}{unit}", distance.as_secs_f64() / seconds as f64)
    };
    let distance = match time.elapsed() {
        Ok(past) => format!("{} ago", rounded(past)),
        Err(future) => format!("in {}", rounded(future.duration())),
    };
    let since_1970 = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let utc = OffsetDateTime::UNIX_EPOCH.saturating_add(since_1970.try_into().unwrap_or(time::Duration::MAX));
    format!("{} {:02}:{:02} UTC ({distance})", utc.date(), utc.hour(), utc.minute())
}

pub(super) fn list(items: impl IntoIterator<Item: Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

pub(super) fn table<const COLUMNS: usize>(rows: &[[String; COLUMNS]], out: &mut Output<'_>) {
    for line in columns::align(rows.iter().map(|row| &row[..]), COLUMNS) {
        writeln!(out, "  {line}");
    }
}
