//! The command `regatta` as its users call it: a process with arguments, files, output and an exit code.

mod acl;
mod attach;
mod bodies;
#[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
mod c_library;
mod ca;
mod check;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod command_faults;
mod conditions;
mod consistency;
mod console;
mod container;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu", not(regatta_portable)))]
mod defaults;
mod docker;
mod docs;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod evidence;
mod explore;
mod exports;
mod files;
mod floods;
mod folder;
mod forget;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod gate_programs;
mod guides;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
mod images;
mod init;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
mod init_compose;
mod init_program;
mod init_versions;
mod linear;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod machines;
mod manual;
mod missing;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod namespaces;
mod new;
mod node;
mod process;
mod profiles;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
mod program_faults;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod programs;
mod project;
mod prompt;
mod reference;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod restarts;
mod results;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod run_steps;
mod runs;
mod saved;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
mod saved_image;
mod scenario_files;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod secrets;
mod signals;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
mod simulated_programs;
mod stored;
mod terminal;
mod urls;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod usage;
mod users_text;
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod web_servers;
#[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
mod why_it_failed;
