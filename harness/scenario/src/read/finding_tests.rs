//! Files whose every key is right: old words, keys without effect, checks that cannot fail, and totals.

use super::{Loaded, check, load_stored, load_str};
use crate::model::{Action, Effect, FaultKind, NodeFault};
use crate::{Scenario, Vocabulary};

/// Three nodes, an echo `e` on the second, and the steps `a` and `b`.
const CLUSTER: &str = r#"about = "x"
[[node]]
name = "n"
count = 3
[[process]]
on = "n2"
behaviour = "echo"
global = "e"
[[step]]
id = "a"
barrier = true
[[step]]
id = "b"
barrier = true
"#;

/// The scenario with more tables, and its warnings; or its mistakes.
fn read(more: &str) -> Result<(Scenario, Vec<String>), Vec<String>> {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("f.toml");
    std::fs::write(&file, format!("{CLUSTER}{more}")).expect("written");

    match check(&file, &Vocabulary::default()) {
        Ok(Loaded { mut cells, warnings }) => {
            Ok((cells.remove(0), warnings.into_iter().map(|it| it.message).collect()))
        }
        Err(mistakes) => Err(mistakes.iter().map(|it| it.message.clone()).collect()),
    }
}

fn right(more: &str) -> Scenario {
    let (scenario, warnings) = read(more).unwrap_or_else(|mistakes| panic!("{mistakes:?} for {more}"));
    assert_eq!(warnings, [""; 0], "for {more}");
    scenario
}

/// Asserts that this is the only mistake, and only a warning in a stored run.
fn assert_flaw(more: &str, message: &str) {
    assert_eq!(read(more).map(drop), Err(vec![message.to_owned()]), "for {more}");

    let stored = load_stored("f.toml", &format!("{CLUSTER}{more}"), &Vocabulary::default());
    let stored = stored.unwrap_or_else(|mistakes| panic!("{mistakes}"));
    assert_eq!(stored.warnings.iter().map(|it| &it.message).collect::<Vec<_>>(), [message]);
}

fn load(keys: &str) -> String {
    format!("[[load]]\nid = 'l'\nafter = 'a'\nfrom = 'n1'\nto = 'e'\n{keys}\n")
}

fn gate(model: &str, figure: &str, rule: &str) -> String {
    format!("{}[[gate]]\nmetric = 'l.{figure}'\n{rule}\n", load(&format!("model = '{model}'")))
}

fn process(behaviour: &str, count: u64, args: &str) -> String {
    format!(
        "[[process]]\non = 'n1'\nlabel = 'p'\nbehaviour = '{behaviour}'\ncount = {count}\nargs = {{ {args} }}\n"
    )
}

fn nemesis(keys: &str) -> String {
    format!("[[nemesis]]\nfaults = {{ pause = 'one' }}\nevery = {{ mean = '1s' }}\n{keys}\n")
}

#[test]
fn a_later_format_is_refused_by_its_number_before_anything_else() {
    let messages = |text: &str| {
        let mistakes = load_str("f.toml", text, &Vocabulary::default()).err();
        mistakes.iter().flat_map(|all| all.iter()).map(|it| it.message.clone()).collect::<Vec<_>>()
    };
    assert_eq!(messages(&format!("format = 1\n{CLUSTER}")), [""; 0]);
    assert_eq!(
        messages("format = 2\nnew = true\nnot TOML"),
        ["this scenario file has format 2; this build reads formats up to 1"]
    );
    for wrong in ["0", "'1'", "1.0"] {
        assert_eq!(messages(&format!("format = {wrong}\n{CLUSTER}")), ["`format` is a whole number from 1"]);
    }
}

#[test]
fn a_share_can_be_a_percentage() {
    let scenario =
        right("[network]\ndefault = { loss = '5%' }\n[[step]]\nfault = { clock = 'n1', drift = '-1 %' }\n");
    assert_eq!(scenario.network.default, [Effect::Loss(0.05)]);
    let Action::Fault(clock) = &scenario.steps[2].action else { panic!("the third step is a fault") };
    assert!(matches!(clock.kind, FaultKind::Nodes(NodeFault::Clock { drift: -0.01, .. }, _)));

    let mistakes = |loss: &str| read(&format!("[[step]]\nfault = {{ loss = {loss} }}\n")).expect_err(loss);
    assert_eq!(mistakes("'200%'"), ["`loss` is a share from 0 to 1, not 2"]);
    assert_eq!(mistakes("'-5%'"), ["`loss` is a share from 0 to 1, not -0.05"]);
    assert_eq!(mistakes("'5'"), ["`loss` must be a number, or a percentage in quotes, not a string"]);
}

#[test]
fn a_ramp_needs_two_rates_above_zero_and_no_other_model_has_the_second() {
    right(&load("model = 'ramp'\nrate = 10\nrate_end = 0.5"));

    let mistakes = |keys: &str| read(&load(keys)).expect_err(keys);
    assert_eq!(mistakes("model = 'ramp'\nrate = 10"), ["[[load]] needs `rate_end`"]);
    assert_eq!(mistakes("model = 'ramp'\nrate = 10\nrate_end = -1"), ["`rate_end` must be above 0"]);
    assert_eq!(
        mistakes("model = 'open'\nrate = 10\nrate_end = 20"),
        ["`rate_end` goes with `ramp`, not with `open`"]
    );
}

#[test]
fn a_gate_or_checker_that_cannot_fail_is_refused() {
    let bound = "paired = { max_increase = '5%' }";
    right(&gate("closed", "p99_us", bound));
    right(&format!("{}[[expect]]\nid = 'x'\nhistory = 'linearizable'\n", process("client", 1, "to = 'e'")));

    for (more, message) in [
        (gate("closed", "rate", "paired = {}"), "this gate cannot fail: `paired` has no bound"),
        (
            gate("closed", "rate", "paired = { max_decrease = '5%', max_increase = '5%' }"),
            "`max_increase` is never judged beside `max_decrease`",
        ),
        (
            gate("closed", "rate", "paired = { max_decrease = '100%' }"),
            "this gate cannot fail: no figure falls by more than 100%",
        ),
        (gate("flood", "p99_us", bound), "this gate is never judged: the load has no `p99_us`"),
        (
            gate("closed", "normalized_rate", bound),
            "this gate is never judged: the load has no `normalized_rate`",
        ),
        (
            gate("closed", "syscalls_per_message", "exact = true"),
            "this gate is never judged: a simulation does not count `syscalls_per_message`",
        ),
        (
            "[[expect]]\nid = 'x'\nhistory = 'linearizable'\n".to_owned(),
            "this expectation cannot fail: `linearizable` judges what `client`s do, and there is none",
        ),
    ] {
        assert_flaw(&more, message);
    }
}

#[test]
fn what_waits_for_a_point_in_vain_is_refused() {
    let always = |keys: &str| format!("[[expect]]\nid = 'x'\nalways = 'nodes.size() == 3'\n{keys}\n");
    let healed = "[[step]]\nid = 'h'\nheal = 'all'\n";
    right(&always("since = 'a'\nuntil = 'b'"));
    right(&format!("{}{}", load("model = 'closed'"), always("since = 'l'\nuntil = 'b'")));
    right(&format!("{healed}{}", nemesis("from = 'b'\nuntil = 'h'")));

    let empty = "`x` is never judged: its `until` does not come after its `since`";
    let late = "`x` is never reached as a point: `always` is judged when the run has ended";
    for (more, message) in [
        (always("since = 'b'\nuntil = 'a'"), empty),
        (always("since = 'a'\nuntil = 'a'"), empty),
        (format!("{}{}", load("model = 'closed'"), always("since = 'l'\nuntil = 'a'")), empty),
        (
            "[[expect]]\nid = 'x'\nsometimes = 'nodes.size() == 3'\nsince = 'x'\n".to_owned(),
            "`x` is never judged: the points that it waits for wait for each other",
        ),
        (
            load("model = 'closed'").replace("'a'", "'l'"),
            "the load `l` never starts: the points that it waits for wait for each other",
        ),
        (format!("{}{}", always(""), nemesis("from = 'x'")), late),
        (format!("{}[[snapshot]]\nid = 's'\nafter = 'x'\nview = 'members'\n", always("")), late),
        (
            nemesis("from = 'b'\nuntil = 'a'"),
            "this nemesis never strikes: its `until` does not come after its `from`",
        ),
        (
            format!("{healed}{}", nemesis("from = 'h'")),
            "this nemesis never strikes: an earlier step `heal = \"all\"` ends every nemesis",
        ),
    ] {
        assert_flaw(&more, message);
    }
}

#[test]
fn a_total_is_accepted_at_its_limit_and_refused_above() {
    type File = fn(u64) -> String;
    let totals: [(File, u64, &str); 13] = [
        (
            |n| process("ticker", 1, &format!("to = 'e', body_bytes = {n}")),
            1 << 30,
            "`body_bytes` must be at most 1073741824, not 1073741825",
        ),
        (
            |n| process("holder", 1, &format!("count = {n}")),
            1_000_000,
            "`count` must be at most 1000000, not 1000001",
        ),
        (
            |n| process("mixer", 1, &format!("to = 'e', datagrams = {n}")),
            1_000_000,
            "`datagrams` must be at most 1000000, not 1000001",
        ),
        (
            |n| process("echo", 1, &format!("work_ns = {n}")),
            60_000_000_000,
            "`work_ns` must be at most 60000000000, not 60000000001",
        ),
        (
            |n| process("asker", n, "to = 'e', body_bytes = 1073741824"),
            4,
            "this makes 5368709120 bytes of bodies in all processes; the limit is 4294967296",
        ),
        (
            |n| process("holder", n, "count = 1_000_000"),
            6,
            "this makes 21000000 copies of global names; the limit is 20000000",
        ),
        (
            |n| process("churn", 1, &format!("per_second = 1_000_000, lives_ms = {n}000")),
            6,
            "this makes 21000000 copies of global names; the limit is 20000000",
        ),
        (
            |n| format!("[[step]]\nsend = {{ from = 'n2', to = 'e', payload = '1GiB', senders = {n} }}\n"),
            4,
            "this makes 5368709120 bytes in flight; the limit is 4294967296",
        ),
        (
            |n| format!("[[step]]\ncall = {{ from = 'n1', to = 'e', payload = '{n}B' }}\n"),
            1 << 20,
            "a message to another node has at most 1048576 bytes, not 1048577",
        ),
        (
            |n| load(&format!("model = 'closed'\nin_flight = [1, 1048576]\nsenders = {n}")),
            16,
            "this makes 17825792 requests in flight; the limit is 16777216",
        ),
        (
            |n| load(&format!("model = 'closed'\nin_flight = {n}\npayload = '1MiB'")),
            4_096,
            "this makes 4296015872 bytes in flight; the limit is 4294967296",
        ),
        (
            |n| load(&format!("model = 'closed'\nsenders = {n}\nduration = '1m'")),
            1_665,
            "this makes 1000200 histograms of response times; the limit is 1000000",
        ),
        (
            |n| {
                load(&format!("model = 'ramp'\nrate = 1e6\nrate_end = 3e6\nduration = '9s'\nwarmup = '{n}s'"))
            },
            2,
            "this makes 21000000 scheduled requests; the limit is 20000000",
        ),
    ];
    for (file, most, message) in totals {
        right(&file(most));
        assert_flaw(&file(most + 1), message);
    }

    let nemeses = |count| nemesis("").replace("1s", "1us").repeat(count);
    right(&nemeses(16));
    let (_, warnings) = read(&nemeses(17)).expect("the run may end sooner");
    assert_eq!(warnings, ["up to 1020000 random strikes fit before the `timeout`, and a run keeps each"]);
}

#[test]
fn loads_that_start_together_share_their_limits() {
    let half = load("model = 'open'\nrate = 6e6");
    let other = |after: &str| half.replace("'l'", "'m'").replace("'a'", after);
    right(&format!("{half}{}", other("'l'")));
    assert_flaw(
        &format!("{half}{}", other("'a'")),
        "this makes 24000000 scheduled requests; the limit is 20000000",
    );
}

#[test]
fn a_key_without_effect_gets_a_warning_and_the_file_stays_right() {
    let step = |keys: &str| format!("[[step]]\n{keys}\n");
    let spawning = load("model = 'closed'\npayload = '1kB'")
        .replace("to = 'e'", "spawn = { on = 'n2', factory = 'sink' }");
    for (more, begin) in [
        (step("sleep = '1s'\nwithin = '2s'"), "`within` has no effect"),
        (step("fault = { rebind = 'n1', hold = '1s' }"), "`hold` has no effect"),
        (step("attach = { from = 'n1', to = 'n2', run = 'ps' }"), "`from` has no effect"),
        (step("stop = { node = [] }"), "`node` is an empty list"),
        (step("heal = []"), "`heal` is an empty list"),
        (step("sleep = '1h30m'"), "the steps sleep for"),
        (load("model = 'closed'\npayload = '1kB'\nmix = { payload = '64B' }"), "`payload` has no effect"),
        (spawning, "`payload` has no effect"),
        (load("model = 'open'\nrate = 10\nwork = '1us'"), "`work` has no effect"),
        (load("model = 'search'\nin_flight = 4\narrivals = 'constant'"), "`arrivals` has no effect"),
        (load("model = 'search'\nmessages = 5"), "`messages` has no effect"),
        (load("model = 'flood'\nmessages = 5\nwarmup = '1s'"), "`warmup` has no effect"),
        (load("model = 'closed'") + "[[expect]]\nid = 'x'\nhistory = 'order'\n", "`order` cannot be judged"),
        (
            load("model = 'flood'") + "[[expect]]\nid = 'x'\nfinally = 'loads.l.p99_us < 5000'\n",
            "`p99_us` of the load `l` is always `null`",
        ),
        (gate("closed", "errors", "exact = true\nlevel = 'warn'"), "`level` has no effect"),
        ("[[expect]]\nid = 'x'\nhistory = 'order'\nuntil = 'a'\n".to_owned(), "`until` has no effect"),
        (
            "[[expect]]\nid = 'x'\nfinally = 'nodes.size() == 3'\nsince = 'a'\n".to_owned(),
            "`since` has no effect",
        ),
        ("[network]\npaths = { from = 'n1', to = 'n1', loss = 0.5 }\n".to_owned(), "this path has no effect"),
        (
            "[[node]]\nname = 'slow'\nlimits = { lease = '6s' }\n".to_owned(),
            "`slow` has a longer `lease` than",
        ),
        (process("ticker", 1, "to = 'f'"), "no process or group of the file is called `f`"),
        (process("register", 1, "group = 'g'"), "`group` has no effect"),
        (process("register", 1, "replicas = 3"), "without a `group`"),
        (process("supervisor", 1, "on = 'n2', factory = 'snik'"), "there is no behaviour `snik`"),
    ] {
        let (_, warnings) = read(&more).unwrap_or_else(|mistakes| panic!("{mistakes:?} for {more}"));
        assert!(matches!(&warnings[..], [only] if only.starts_with(begin)), "{warnings:?} for {more}");
    }
}

#[test]
fn a_lease_that_no_run_could_use_is_a_mistake() {
    for lease in ["0s", "1ms", "1h"] {
        let mistakes = read(&format!("[[node]]\nname = 'x'\nlimits = {{ lease = '{lease}' }}\n")).map(drop);
        assert_eq!(mistakes, Err(vec!["`lease` must be from 100ms to 10m".to_owned()]));
    }
    right("[[node]]\nname = 'x'\nlimits = { lease = '3s' }\n");
}

#[test]
fn an_upgrade_needs_a_node_on_the_other_build() {
    let upgrade = "[[step]]\nupgrade = { node = 'all' }\n";
    assert_flaw(upgrade, "this step moves no node: all are on the current build");
    right(&format!("{upgrade}[[node]]\nname = 'old'\nbuild = 'previous'\n"));
    right(&format!("[[step]]\nupgrade = {{ node = 'one', to = 'previous' }}\n{upgrade}"));
}

#[test]
fn a_mesh_that_a_simulation_can_hardly_form_gets_a_warning() {
    let warnings = |keys: &str| {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("f.toml");
        let text = format!(
            "about = 'x'\nworlds = ['sim']\nnode = [{{ name = 'n', {keys} }}]\nstep = [{{ sleep = '1s' }}]"
        );
        std::fs::write(&file, text).expect("written");

        let loaded = check(&file, &Vocabulary::default()).expect("the file is right");
        loaded.warnings.into_iter().map(|it| it.message).collect::<String>()
    };
    assert!(warnings("count = 200").starts_with("200 nodes make 19900 connections"));
    assert_eq!([warnings("count = 128"), warnings("count = 200, connect_all = false")], ["", ""]);
}

#[test]
fn vary_takes_only_the_numeric_arguments_of_a_built_in_behaviour() {
    let varying = |key: &str| {
        format!(
            "[[process]]\non = 'n1'\nbehaviour = 'ticker'\nargs = {{ to = 'e' }}\nvary = {{ {key} = [1, 9] }}\n"
        )
    };
    right(&varying("count"));
    right("[[process]]\non = 'n1'\nbehaviour = 'register'\nvary = { replicas = [0, 2] }\n");
    for key in ["cuont", "to"] {
        assert_flaw(
            &varying(key),
            &format!("`vary` names `{key}`, which is no numeric argument of `ticker`"),
        );
    }
}
