//! The command `regatta` as its users call it: a process with arguments, files, output and an exit code.

mod acl;
mod ca;
mod check;
mod docs;
mod files;
mod process;
mod project;
mod prompt;
mod results;
