//! A failure of programs explains itself: by the waits of their threads, and by a command at the prompt.

use std::io::Write as _;
use std::process::{Command, Stdio};

use regatta_scenario::exit::EXPECTATION_FAILED as FAIL;

use crate::folder::{Ended, Folder};

/// With the argument `serve`, it accepts a client. With `ask` or `poll`, it waits for an answer. Otherwise it waits for a mutex.
const WAITER: &str = r#"
#include <arpa/inet.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static void *take(void *none) { pthread_mutex_lock(&lock); return none; }
int main(int count, char **words) {
    struct sockaddr_in at = { AF_INET, htons(7000), { count > 2 ? inet_addr(words[2]) : 0 } };
    struct pollfd it = { socket(AF_INET, SOCK_STREAM, 0), POLLIN };
    pthread_t other;
    char byte;
    if (!strcmp(words[1], "serve")) {
        bind(it.fd, (void *)&at, sizeof at), listen(it.fd, 8);
        for (;;) accept(it.fd, 0, 0);
    }
    if (count == 2) take(0), pthread_create(&other, 0, take, 0), pause();
    usleep(100000), connect(it.fd, (void *)&at, sizeof at);
    if (!strcmp(words[1], "ask")) return read(it.fd, &byte, 1);
    for (;;) poll(&it, 1, 500);
}
"#;

const FAILED_AUDIT: &str = "expect = [{ id = 'done', run = { on = 'broker', command = ['false'] } }]";

#[test]
fn a_failed_audit_lists_the_long_waits_with_their_peers_and_holders() {
    let folder = Folder::new();
    folder.write("it.c", WAITER);
    let compiled =
        Command::new("cc").args(["it.c", "-pthread", "-o", "it"]).current_dir(folder.path()).status();
    assert!(compiled.expect("cc runs").success());
    let processes = [
        ("broker", "'{{project}}/it', 'serve'"),
        ("worker", "'{{project}}/it', 'ask', '{{broker.ip}}'"),
        ("loop", "'{{project}}/it', 'poll', '{{broker.ip}}'"),
        ("mutex", "'{{project}}/it', 'lock'"),
        ("file", "'sh', '-c', 'flock -F a sleep 999 & sleep 1; flock a true'"),
    ];
    let nodes = processes.map(|(node, _)| format!("{{ name = '{node}' }}")).join(", ");
    let processes = processes
        .map(|(node, words)| format!("{{ on = '{node}', label = 'of-{node}', command = [{words}] }}"));
    let steps = "{ sleep = '1s' }, { fault = { crash = 'broker', hold = '1s' } }, { sleep = '5s' }";
    let file = format!(
        "about = 'x'\nnode = [{nodes}]\nprocess = [{}]\nstep = [{steps}]\n{FAILED_AUDIT}",
        processes.join(", ")
    );
    folder.write("it.toml", file);

    let text = folder.expect("run it.toml --world sim", FAIL, &[]);
    let listing = text.lines().skip_while(|line| !line.contains("threads at the end"));
    let listing =
        Vec::from_iter(listing.filter_map(|line| line.trim_start().strip_prefix("| ")).map(str::trim));
    let below = |node: &str| listing.iter().position(|line| line.starts_with(node)).map(|at| listing[at + 1]);
    let lost_peer = "its peer is broker:7000, which has crashed since, at 1.000 s";
    assert_eq!([below("worker "), below("loop ")], [Some(lost_peer); 2], "{text}");
    assert_eq!(below("mutex "), Some("the thread `it 2` holds that lock"), "{text}");
    assert_eq!(below("file "), Some("the thread `sleep 3` holds that lock"), "{text}");
    assert_eq!(below("broker "), None, "a server that waits for a client is no news: {text}");
}

fn at_prompt(folder: &Folder, line: &str, input: &str) -> String {
    let mut command = folder.command();
    let pipes =
        command.args(line.split(' ')).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = pipes.spawn().expect("the command starts");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("it reads");
    Ended::from(child.wait_with_output().expect("it ends")).text
}

#[test]
fn a_breakpoint_starts_no_probe_that_the_failed_run_lacked() {
    let folder = Folder::new();
    let file = "about = 'x'\nnode = [{ name = 'broker' }]\nstep = [{ sleep = '2s' }]\n\
        process = [{ on = 'broker', command = ['sleep', '99'], ready.command = ['sh', '-c', 'echo >>probed'] }]";
    folder.write("it.toml", format!("{file}\n{FAILED_AUDIT}"));
    folder.expect("run it.toml --world sim", FAIL, &[]);

    let text = at_prompt(&folder, "replay --break-at 1s", "go\n");
    assert!(text.contains("as recorded: the same run"), "{text}");
}

#[test]
fn the_report_says_how_to_stop_before_the_failure_and_a_command_runs_there_on_any_node() {
    let folder = Folder::new();
    let counts = "command = ['sh', '-c', 'i=0; while :; do echo count=$i >count; i=$((i+1)); sleep 1; done']";
    let file = format!(
        "about = 'x'\nnode = [{{ name = 'broker' }}, {{ name = 'down' }}]\n{FAILED_AUDIT}\n\
         step = [{{ sleep = '1500ms' }}, {{ kill = {{ node = 'down' }} }}, {{ sleep = '2s' }}]\n\
         [[process]]\non = ['broker', 'down']\nenv.WHO = '{{{{name}}}}'\n{counts}"
    );
    folder.write("it.toml", file);
    let text = folder.expect("run it.toml --world sim", FAIL, &[]);
    let (_, line) = text
        .lines()
        .find_map(|line| line.split_once("look inside with  regatta "))
        .expect("the report has it");

    let input = "run broker cat count\nrun broker sh -c 'echo \"is $WHO\"; cat count; exit 4'\nrun down cat count\n\
                 run broker sleep 0.25\nrun brokr ls\nrun broker\nquit\n";
    let text = at_prompt(&folder, line, input);
    let wanted = [
        "count=3\n",
        "is broker\ncount=3\nerror: `sh` has ended with exit status: 4",
        "count=1\n",
        "ms have passed)",
        "there is no node `brokr`",
        "`run` needs a node and a command",
    ];
    assert!(wanted.iter().all(|part| text.contains(part)) && !text.contains("expectation `done`"), "{text}");

    let text = at_prompt(
        &folder,
        "run it.toml --world namespace --break-at 2",
        "run broker sh -c 'echo is $WHO'\nquit\n",
    );
    assert!(text.contains("is broker"), "{text}");
}
