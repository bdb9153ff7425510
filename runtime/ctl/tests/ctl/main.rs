//! The command `regatta-ctl` as an operator calls it. The tests of `regatta` cover the details of the shared verbs.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod symbols;

use std::fs;
use std::process::Command;

use regatta::cluster::ClusterSecret;
use regatta::{ClusterNode, Identity, Runtime};
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_regatta-ctl");

/// A user who has an empty home folder, and no program but `regatta-ctl`.
struct Operator {
    home: TempDir,
    variables: Vec<(&'static str, String)>,
}

impl Operator {
    fn new() -> Self {
        Self { home: tempfile::tempdir().expect("a folder"), variables: Vec::new() }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(&self.home)
            .env_clear()
            .env("HOME", self.home.path())
            .envs(self.variables.clone());
        command
    }

    /// Runs a command line, and checks its exit code and a part of its output. No output may suggest `regatta`.
    #[track_caller]
    fn ends(&self, line: &str, code: i32, part: &str) -> String {
        let output = self.command(PROGRAM).args(line.split_whitespace()).output().expect("it starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && text.contains(part),
            "{line}: {}\n{text}",
            output.status
        );

        let names_regatta = text.split_whitespace().any(|word| word.trim_matches('`') == "regatta");
        assert!(!names_regatta, "{line}:\n{text}");
        text
    }

    /// Starts a node with a new secret, and sets the variables that its container would have.
    fn beside_a_node() -> (Self, ClusterNode, String) {
        let mut operator = Self::new();
        let secret = operator.ends("secret new", 0, "").trim().to_owned();
        let identity = secret.parse::<ClusterSecret>().expect("a secret").issue("london");
        let (node, address) = london(&identity.expect("an identity"));

        operator.variables = vec![("REGATTA_SECRET", secret), ("REGATTA_ADDRESS", address.clone())];
        (operator, node, address)
    }
}

/// A running node, and its address.
fn london(identity: &Identity) -> (ClusterNode, String) {
    let node = ClusterNode::bind("london", Runtime::new(), ([127, 0, 0, 1], 0).into(), identity);
    let node = node.expect("the node starts");
    let address = node.local_addr().expect("it runs").to_string();
    (node, address)
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn the_program_exports_no_function_and_so_replaces_none_of_the_c_library() {
    assert_eq!(symbols::exported_functions(PROGRAM), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_attaches_with_the_secret_or_with_a_certificate_from_it() {
    let (mut operator, _node, address) = Operator::beside_a_node();
    operator.ends("attach nodes", 0, "london  up");
    operator.ends("secret issue alice alice", 0, "issued");

    operator.variables.clear();
    operator.ends(&format!("attach {address} --identity alice nodes"), 0, "london  up");
}

#[tokio::test(flavor = "multi_thread")]
#[cfg(all(target_os = "linux", feature = "top"))]
async fn top_shows_the_node_of_its_container() {
    use std::io::{BufRead, BufReader, Write};
    use std::process::Stdio;

    let (operator, _node, _) = Operator::beside_a_node();
    // `script` provides the terminal.
    let mut script = operator.command("script");
    script.args(["-qec", r#"stty rows 24 cols 80; "$PROGRAM" top"#, "/dev/null"]).env("PROGRAM", PROGRAM);
    let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("`script` starts");
    let mut keys = script.stdin.take().expect("a pipe");

    // A full screen has escape sequences in place of line breaks.
    let mut screen = BufReader::new(script.stdout.take().expect("a pipe")).split(0x1b).map_while(Result::ok);
    let is_shown = screen.any(|piece| String::from_utf8_lossy(&piece).contains("london"));
    let pressed = keys.write_all(b"q");
    screen.for_each(drop);

    let status = script.wait().expect("it ends");
    assert!(is_shown && pressed.is_ok() && status.success(), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_runs_a_ca_and_checks_an_acl() {
    let operator = Operator::new();
    let home = operator.home.path();
    operator.ends("ca init london", 0, "`regatta-ctl ca renew --watch");
    operator.ends("ca issue --operator alice", 0, "`regatta-ctl ca renew`");

    let (_node, address) = london(&Identity::load(home.join("certs/nodes/london")).expect("an identity"));
    operator.ends(&format!("ca status --connect {address}"), 0, "up to date");

    let acl = "[[grant]]\npeer = 'operator/alice'\nverb = 'attach:observe'\ntarget = '*'";
    fs::write(home.join("acl.toml"), acl).expect("it is written");
    operator.ends("acl check certs/operators/alice attach:observe london", 0, "allowed");
    operator.ends("acl check certs/operators/alice attach:operate london", 1, "denied");
}

#[test]
fn remedies_name_commands_of_this_program() {
    let mut operator = Operator::new();
    operator.ends("attach", 0, "give HOST:PORT");
    operator.ends("attach london nodes", 69, "give HOST:PORT");
    operator.ends("attach drain london", 64, "regatta-ctl attach ADDR");
    operator.ends("top", 64, if cfg!(feature = "top") { "`regatta-ctl attach NODE ps`" } else { "`top`" });

    operator.ends("ca status", 1, "`regatta-ctl ca init`");
    operator.ends("ca init", 0, "`regatta-ctl ca issue NAME");
    operator.ends("ca init", 1, "`regatta-ctl ca rotate`");
    operator.ends("ca issue london", 0, "Issued");
    operator.ends("ca renew --copy false", 1, "`regatta-ctl ca renew --copy");
    operator.ends("ca rotate", 0, "`regatta-ctl ca rotate` again");
    fs::remove_file(operator.home.path().join("certs/nodes/london/node.pem")).expect("it is removed");
    operator.ends("ca status", 1, "damaged: run `regatta-ctl ca renew`");

    operator.variables.push(("REGATTA_SECRET", "short".to_owned()));
    operator.ends("secret issue alice alice", 65, "`regatta-ctl secret new`");
    operator.ends("attach --json nodes", 69, "`regatta-ctl secret new`");
}

#[test]
fn the_help_lists_five_verbs_and_each_page_names_this_program() {
    /// Checks the help of a command and of all commands below it. Returns the verbs that it lists.
    fn verbs(operator: &Operator, command: &str) -> Vec<String> {
        let help = operator.ends(&format!("{command} --help"), 0, "Usage: regatta-ctl");
        let list = help.split("\n\n").find(|section| section.starts_with("Commands:")).unwrap_or_default();
        let names = list.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let names: Vec<_> = names.filter(|name| !matches!(*name, "" | "help")).map(str::to_owned).collect();

        for name in &names {
            verbs(operator, &format!("{command} {name}"));
        }
        names
    }

    assert_eq!(verbs(&Operator::new(), ""), ["attach", "top", "secret", "ca", "acl"]);
}
