//! Broken services and blind tests do not pass, although their files ask for no check.

use regatta_scenario::exit::{EXPECTATION_FAILED as FAIL, INVALID, PASS};

use crate::folder::Folder;

const RUN: &str = "run it.toml";
const SEARCH: &str = "explore it.toml --seeds 1..8 --no-shrink --fail-fast --jobs 1";
const CRASH: &str =
    "step = [{ sleep = '1050ms' }, { fault = { crash = 'db', hold = '200ms' } }, { sleep = '2s' }]";

/// A file with a store that has this bug. `keys` come before the tables.
fn store(bug: &str, keys: &str) -> String {
    format!(
        "about = 'x'\nworlds = ['sim']\nnode = [{{ name = 'db' }}, {{ name = 'user' }}]\n{keys}
        [[process]]
        on = 'db'
        command = ['python3', '-SI', '{{{{project}}}}/store.py', '{bug}']
        ready = {{ port = 80 }}\n"
    )
}

fn client(weakness: &str) -> String {
    format!(
        "[[process]]
        on = 'user'
        label = 'client'
        command = ['python3', '-SI', '{{{{project}}}}/user.py', '{weakness}']
        history = 'jepsen'\n"
    )
}

/// 40 requests in 2 s.
fn load(keys: &str) -> String {
    format!(
        "[[load]]\nid = 'ask'\nfrom = 'user'\nmodel = 'open'\nrate = 20\nduration = '2s'\narrivals = 'constant'\n{keys}\n"
    )
}

#[track_caller]
fn ends(file: &str, command: &str, code: u8, parts: &[&str]) {
    let folder = Folder::new();
    folder.write("store.py", include_str!("../data/defaults/store.py"));
    folder.write("user.py", include_str!("../data/defaults/user.py"));
    folder.write("it.toml", file);

    let ended = folder.regatta(command.split(' '));
    let is_right = ended.code == Some(code.into()) && parts.iter().all(|part| ended.text.contains(part));
    assert!(is_right, "not {code} with {parts:?}, but {:?}:\n{}", ended.code, ended.text);
}

#[test]
fn a_sound_store_passes_a_crash_without_a_tolerance_and_a_forgetful_one_fails() {
    ends(&(store("sound", CRASH) + &client("sound")), RUN, PASS, &["1 fault hit 1 node"]);
    ends(&(store("forgets", CRASH) + &client("sound")), RUN, FAIL, &["the history violates `jepsen`"]);
}

#[test]
fn a_store_that_stops_answering_fails_unless_the_file_asks_for_no_answers() {
    let file =
        |keys: &str| store("gives-up", &format!("step = [{{ sleep = '5s' }}]\n{keys}")) + &client("sound");
    ends(&file(""), RUN, FAIL, &["the service has stopped answering", r#"`answered = "0%"`"#]);
    ends(&file("expect = [{ id = 'it', history = 'jepsen', answered = '0%' }]"), RUN, PASS, &[]);
}

#[test]
fn a_hang_fails_a_run_and_makes_a_short_one_invalid() {
    let file =
        |length: &str| store("hangs", &format!("step = [{{ sleep = '{length}' }}]")) + &client("patient");
    ends(&file("30s"), RUN, FAIL, &["the service hangs"]);
    ends(&file("5s"), RUN, INVALID, &["the service may hang"]);
}

#[test]
fn a_kind_of_operation_that_never_recovers_fails_and_a_short_calm_cannot_tell() {
    let file = |keys: &str| store("read-only", &format!("{keys}\n{CRASH}")) + &client("sound");
    ends(&file(""), RUN, FAIL, &["the service does not recover: no `write` was answered"]);
    ends(&file("").replace("sleep = '2s'", "sleep = '800ms'"), RUN, FAIL, &["the service does not recover"]);
    ends(&file("calm = '1s'"), RUN, INVALID, &["has not shown that the service recovers", "`calm`"]);
}

#[test]
fn a_run_waits_for_a_sound_store_that_is_still_recovering_after_the_last_step() {
    for audit in ["", "expect = [{ id = 'audit', run = { on = 'db', command = ['true'] } }]"] {
        let file = store("recovers-slowly", &format!("{CRASH}\n{audit}")) + &client("sound");
        ends(&file, RUN, PASS, &["1 fault hit 1 node"]);
    }
}

#[test]
fn a_load_that_loses_requests_without_a_fault_fails_unless_it_tolerates_that() {
    let file = |keys: &str| {
        store("gives-up", "step = [{ load = 'ask' }]")
            + &load("http = { to = 'db', port = 80, path = '/a' }")
            + keys
    };
    let key = r#"tolerate = ["lost-requests"]"#;
    ends(&file(""), RUN, FAIL, &["has lost 32 of 40 requests although no fault was in force", key]);
    ends(&file(key), RUN, PASS, &["lost  32 of 40"]);
}

#[test]
fn a_check_of_each_item_of_an_empty_list_is_invalid() {
    let fill = "{ run = { on = 'db', command = ['sh', '-c', 'echo [] >value-a'] } }";
    let file = store("sound", &format!("step = [{fill}, {{ load = 'ask' }}]"))
        + &load("http = { to = 'db', port = 80, path = '/a', check = 'body.all(it, it > 0)' }");
    ends(&file, RUN, INVALID, &["could not have failed: `body` was empty"]);
}

#[test]
fn a_crash_that_no_later_read_could_show_makes_the_run_invalid() {
    let unread = "no read of `jepsen` was answered once";
    ends(&(store("forgets", CRASH) + &client("ends-early")), RUN, INVALID, &[unread]);
    let no_old_key = "no key of `jepsen` was written before a crash";
    ends(&(store("forgets", CRASH) + &client("new-keys")), RUN, INVALID, &[no_old_key]);
    ends(&(store("forgets", CRASH) + &client("overwrites")), RUN, INVALID, &[no_old_key]);

    let stays_stopped = "step = [{ sleep = '1s' }, { stop = { node = 'db' } }, { sleep = '3s' }]";
    ends(&(store("forgets", stays_stopped) + &client("sound")), RUN, INVALID, &[unread]);
}

#[test]
fn a_search_cuts_the_power_of_a_service_with_files() {
    // The mark is durable before the data that it stands for.
    let script = "test -e mark || { echo >data; echo >mark; sync mark .; }; test -s data && exec sleep 999; echo torn; exit 7";
    let file = format!(
        "about = 'x'\nworlds = ['sim']\ncalm = '1s'\nnode = [{{ name = 'n' }}]\nstep = [{{ sleep = '1s' }}]
        process = [{{ on = 'n', command = ['sh', '-c', '{script}'] }}]"
    );
    ends(&file, &SEARCH.replace("1..8", "1..30"), FAIL, &["exit status: 7", "power-cut"]);
    ends(&format!("disk_faults = []\n{file}"), SEARCH, PASS, &[]);
}

#[test]
fn data_in_tmp_does_not_survive_a_power_cut() {
    let file = store("in-tmp", &CRASH.replace("crash", "power-cut")) + &client("sound");
    ends(&file, RUN, FAIL, &["the history violates `jepsen`"]);
}

#[test]
fn a_search_judges_an_invariant_under_faults_and_says_how_to_narrow_it() {
    // A member that starts again makes itself a leader too.
    let file = |despite: &str| {
        format!(
            r#"about = 'x'
            worlds = ['sim']
            calm = '2s'
            node = [{{ name = 'n', count = 2 }}]
            step = [{{ await = "'leader' in nodes[0].states" }}, {{ sleep = '1s' }}]
            expect = [{{ id = 'one', always = "nodes.filter(n, 'leader' in n.states).size() <= 1"{despite} }}]
            [[process]]
            on = 'n'
            command = ['sh', '-c', 'test {{{{number}}}} = 1 -o -e ran && touch leads; touch ran; exec sleep 999']
            states.leader = {{ command = ['test', '-e', 'leads'] }}"#
        )
    };
    let search = format!("{SEARCH} --faults crash");
    ends(&file(""), &search, FAIL, &["`always` did not hold", "give it `despite = ["]);
    ends(&file(", despite = []"), &search, PASS, &["not judged  one"]);
}

#[test]
fn a_key_that_never_recovers_fails_although_the_others_do() {
    let file = store("dead-key", &format!("calm = '15s'\n{CRASH}")) + &client("sound");
    ends(&file, RUN, FAIL, &["no operation on the key 1 was answered"]);
}

#[test]
fn a_store_that_often_leaves_a_client_without_a_result_fails() {
    let file = store("drops-some", "step = [{ sleep = '5s' }]") + &client("sound");
    ends(&file, RUN, FAIL, &["were answered while no fault was in force"]);
}

#[test]
fn a_load_of_which_one_request_does_not_recover_gives_no_pass() {
    let both = "sequence = [{ request = { name = 'get', path = '/a' } }, { request = { name = 'put', method = 'PUT', path = '/a', body = '1' } }]";
    let load = load(&format!("http = {{ to = 'db', port = 80, {both} }}")).replace("'2s'", "'4s'");
    let steps = "step = [{ id = 'go', sleep = '1ms' }, { sleep = '1s' }, { restart = { node = 'db' } }]";
    let file = |keys: &str| store("read-only", &format!("{steps}\n{keys}")) + &load + "after = 'go'";

    ends(&file(""), RUN, INVALID, &["the load still lost requests at its end"]);
    let again = "calm = '1s'\nexpect = [{ id = 'again', history = 'answers-again' }]";
    ends(&file(again), RUN, FAIL, &["status 503 (put)"]);
}

#[test]
fn a_fault_after_the_load_that_nothing_follows_makes_the_run_invalid() {
    let steps = "step = [{ load = 'ask' }, { fault = { crash = 'db', hold = '100ms' } }, { sleep = '1s' }]";
    let file = store("forgets", steps) + &load("http = { to = 'db', port = 80, path = '/a' }");
    ends(&file, RUN, INVALID, &["came after the end of each load"]);
}

#[test]
fn a_server_that_stops_listening_fails_although_the_load_gets_its_answers_elsewhere() {
    let file = store("sound", "step = [{ sleep = '3s' }, { load = 'ask' }]")
        .replace("{ name = 'user' }", "{ name = 'user' }, { name = 'idle' }")
        + "[[process]]\non = 'idle'\nready = { port = 80 }\n"
        + "command = ['sh', '-c', 'timeout 2 python3 -SI {{project}}/store.py sound; exec sleep 999']\n"
        + &load("http = { to = ['db', 'idle'], port = 80, path = '/a' }");
    ends(&file, RUN, FAIL, &["its server `idle` has refused connections"]);
}

#[test]
fn a_bound_that_all_nodes_keep_is_invalid() {
    let keys =
        "step = [{ sleep = '1s' }]\nexpect = [{ id = 'it', never = 'nodes.filter(n, n.ready).size() > 2' }]";
    ends(&store("sound", keys), RUN, INVALID, &["it allows 2 nodes, and the file has 2"]);
}

#[test]
fn a_search_may_allow_power_cuts_for_a_service_without_files() {
    let file =
        "about = 'x'\nworlds = ['sim']\ncalm = '1s'\ndisk_faults = ['power-cut']\nnode = [{ name = 'n' }]
        step = [{ sleep = '1s' }]\nprocess = [{ on = 'n', command = ['sleep', '9999'] }]";
    ends(file, &SEARCH.replace("1..8", "1..30"), PASS, &["a power cut was only a crash"]);
}

#[test]
fn an_audit_waits_for_the_end_of_a_power_cut_which_must_not_come_before_the_load() {
    let file = |steps: [&str; 2]| {
        let audit = "{ on = 'db', command = ['test', '-s', 'value-a', '-a', '{{loads.ask.put.accepted}}', '-gt', '0'] }";
        store(
            "sound",
            &format!("step = [{}]\nexpect = [{{ id = 'audit', run = {audit} }}]", steps.join(", ")),
        ) + &load("http = { to = 'db', port = 80, name = 'put', method = 'PUT', path = '/a', body = '1' }")
    };
    let (ask, cut) = ("{ load = 'ask' }", "{ fault = { power-cut = 'db', hold = '2s' } }");
    ends(&file([ask, cut]), RUN, PASS, &[]);
    ends(&file([&format!("{cut}, {{ sleep = '3s' }}"), ask]), RUN, INVALID, &["came before each load"]);
}
