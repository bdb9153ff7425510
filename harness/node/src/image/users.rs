//! Finds a user in `/etc/passwd` and `/etc/group` of an image, as Docker does for `--user`.

use std::fs;
use std::path::Path;

use regatta_os::container::{Owner, User, host_path, resolve};

/// The user that a text such as `app`, `1000` or `app:staff` stands for, and its home folder. An empty text stands for root.
///
/// # Errors
/// The name that the image lacks. A number needs no entry.
pub(super) fn find<'a>(root: &Path, text: &'a str) -> Result<(User, String), &'a str> {
    let (user, group) = text.split_once(':').map_or((text, None), |(user, group)| (user, Some(group)));
    let user = if user.is_empty() { "0" } else { user };
    let [users, groups] = ["/etc/passwd", "/etc/group"].map(|file| rows(root, file));

    let (id, row) = look_up(&users, user)?;
    let owner_group = match group {
        Some(group) => look_up(&groups, group)?.0,
        None => row.and_then(|row| row.get(3)?.parse().ok()).unwrap_or(0),
    };

    // A group in the text replaces all others.
    let name = row.filter(|_| group.is_none()).map(|row| &row[0]);
    let lists_user = |row: &&Vec<String>| {
        row.get(3).is_some_and(|all| all.split(',').any(|it| Some(it) == name.map(String::as_str)))
    };
    let mut further: Vec<u32> =
        groups.iter().filter(lists_user).filter_map(|row| row[2].parse().ok()).collect();
    further.push(owner_group);
    further.sort_unstable();
    further.dedup();

    let home = row.and_then(|row| row.get(5)).map_or("/", String::as_str);
    Ok((User { owner: Owner { user: id, group: owner_group }, groups: further }, home.to_owned()))
}

/// In both files, a row begins with a name, a password and an id.
fn look_up<'a, 'r>(
    rows: &'r [Vec<String>],
    wanted: &'a str,
) -> Result<(u32, Option<&'r Vec<String>>), &'a str> {
    let row = rows.iter().find(|row| row[0] == wanted || row[2] == wanted);
    let id = row.map_or(wanted, |row| &row[2]).parse().map_err(|_| wanted)?;
    Ok((id, row))
}

fn rows(root: &Path, file: &str) -> Vec<Vec<String>> {
    let bytes =
        resolve(root, file.as_ref()).and_then(|path| fs::read(host_path(root, &path))).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.lines()
        .map(|line| Vec::from_iter(line.split(':').map(str::to_owned)))
        .filter(|row| row.len() > 2)
        .collect()
}
