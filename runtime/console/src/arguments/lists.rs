//! Lists on the command line, as people type them: with a comma at the end, or a space after one.

use std::ffi::OsString;

use clap::Command;
use regatta_text::copied::is_blank;

/// The arguments, without empty items and blanks in the values of options that take a list.
pub(super) fn tidy(mut arguments: Vec<OsString>, command: impl FnOnce() -> Command) -> Vec<OsString> {
    if !arguments.iter().any(|argument| argument.as_encoded_bytes().contains(&b',')) {
        return arguments;
    }

    let options = list_options(&command());
    let mut is_list = false;
    for argument in arguments.iter_mut().take_while(|argument| *argument != "--") {
        let text = argument.to_str().unwrap_or_default().to_owned();
        match text.split_once('=').filter(|(option, _)| options.iter().any(|known| known == option)) {
            Some((option, list)) => *argument = format!("{option}={}", items(list)).into(),
            None if is_list && text.contains(',') => *argument = items(&text).into(),
            None => {}
        }
        is_list = options.contains(&text);
    }
    arguments
}

fn list_options(command: &Command) -> Vec<String> {
    let own = command.get_arguments().filter(|option| option.get_value_delimiter().is_some());
    let own = own.filter_map(|option| Some(format!("--{}", option.get_long()?)));
    own.chain(command.get_subcommands().flat_map(list_options)).collect()
}

fn items(list: &str) -> String {
    list.split(',')
        .map(|item| item.trim_matches(is_blank))
        .filter(|item| !item.is_empty())
        .collect::<Vec<_>>()
        .join(",")
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    #[test]
    fn only_the_values_of_list_options_are_tidied() {
        let faults = Arg::new("faults").long("faults").value_delimiter(',');
        let command = || Command::new("x").subcommand(Command::new("explore").arg(faults));
        let typed = [
            "a, b.toml",
            "--faults",
            "crash, pause,",
            "--faults=,loss",
            "--filter",
            "a,",
            "--",
            "--faults=a,",
        ];
        let meant =
            ["a, b.toml", "--faults", "crash,pause", "--faults=loss", "--filter", "a,", "--", "--faults=a,"];
        assert_eq!(tidy(typed.map(OsString::from).into(), command), meant);
    }
}
