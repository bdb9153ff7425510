//! `regatta completions`

use clap::{Args, Command};
use clap_complete::Shell;
use regatta_harness::internal::Terminal;
use regatta_text::exit;

/// Print a script with which a shell completes the commands and options.
#[derive(Debug, Args)]
#[command(args = regatta_console::verb::without_suite_options(), after_help = "\
To install it:

    regatta completions bash > ~/.local/share/bash-completion/completions/regatta
    regatta completions fish > ~/.config/fish/completions/regatta.fish
    regatta completions zsh > FOLDER/_regatta       # a folder in $fpath")]
pub(super) struct CompletionsArgs {
    /// The shell.
    shell: Shell,
}

impl CompletionsArgs {
    pub(super) fn run(&self, grammar: &Command, terminal: &mut Terminal<'_>) -> u8 {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut visible(grammar), "regatta", &mut script);

        terminal.out.write_lines(&String::from_utf8_lossy(&script));
        exit::PASS
    }
}

/// The grammar as `--help` shows it. The generators would also offer what is hidden.
fn visible(command: &Command) -> Command {
    let arguments = command.get_arguments().filter(|argument| !argument.is_hide_set());
    let subcommands = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());

    // clap borrows names for ever, and the program ends after one script.
    let name: &'static str = command.get_name().to_owned().leak();
    Command::new(name)
        .about(command.get_about().cloned().unwrap_or_default())
        .args(arguments.cloned())
        .subcommands(subcommands.map(visible))
}
