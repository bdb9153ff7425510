//! What conditions accept and refuse, through the command.
