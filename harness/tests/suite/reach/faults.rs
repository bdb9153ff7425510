//! Each fault, and the symptom by which the witness on the node `a` notices it.

use super::{Kind, Proof};

/// The name of a fault, the rest of its table, and its symptom.
const FAULTS: [(&str, &str, &str); 29] = [
    ("partition", "[['a'], ['b']]", "silence"),
    ("isolate", "'a'", "silence"),
    ("loss", "0.2", "gap"),
    ("burst-loss", "0.2", "gap"),
    ("corrupt", "0.2", "gap"),
    ("bandwidth", "'100kbit'", "gap"),
    ("mtu", "100", "silence"),
    ("drop-nth", "2, packet = 'data'", "gap"),
    ("latency", "'500ms'", "late"),
    ("jitter", "'30ms'", "overtaken"),
    ("reorder", "0.3", "overtaken"),
    ("duplicate", "1.0", "twice"),
    ("pause", "'a', hold = '1s', id = 'paused'", "stood-still"),
    ("crash", "'a', hold = '10ms'", "restarted"),
    ("stop", "'a', hold = '10ms', id = 'stopped'", "restarted"),
    ("kill-process", "'a'", "restarted"),
    ("cpu-hog", "'a'", "slowed"),
    ("clock", "'a', offset = '1h'", "clock-jumped"),
    ("rebind", "'b'", "peer-moved"),
    ("expire", "'b'", "silence"),
    ("revoke", "'b'", "silence"),
    ("hostile", "'b'", "strange-name"),
    ("power-cut", "'a', hold = '10ms'", "lost-write"),
    ("disk-full", "'a'", "no-room"),
    ("sync-error", "'a'", "sync-failed"),
    ("disconnect", "'a'", "silence"),
    ("cpu-limit", "'a', cpu = '50%'", "limits-changed"),
    ("memory-limit", "'a', memory = '1GiB'", "limits-changed"),
    ("out-of-memory", "'a', hold = '10ms'", "restarted"),
];

pub(super) fn proofs(kind: Kind) -> Vec<Proof> {
    let proof = |(name, rest, symptom): (&'static str, &str, &str)| {
        // One strike may drop only an acknowledgement, or spare the unsynced file.
        let strikes = if matches!(name, "drop-nth" | "power-cut") { 5 } else { 1 };
        let fault = format!("{{ fault = {{ {name} = {rest} }} }}, {{ sleep = '50ms' }}, ").repeat(strikes);
        let noticed = if kind == Kind::Program {
            // A node takes no command while it is down or paused.
            format!(
                "{{ await = \"'heard' in nodes[0].states && !faults.exists(id, faults[id].active)\" }},
                 {{ run = {{ on = 'a', command = ['test', '-e', '/tmp/{symptom}'], retry = true }} }}"
            )
        } else {
            format!("{{ await = \"'{symptom}' in nodes[0].states\" }}")
        };
        Proof { rows: vec![(name, String::new())], steps: fault + &noticed, ..Proof::default() }
    };

    let no_symptom = "{ sleep = '5s' }, { await = \"nodes[0].states == ['heard']\" }";
    let control = Proof { steps: no_symptom.to_owned(), ..Proof::default() };
    FAULTS.map(proof).into_iter().chain([of_a_command(), control]).collect()
}

/// The command changes the data folder of the node, whatever runs there.
fn of_a_command() -> Proof {
    Proof {
        rows: vec![("command", String::new())],
        keys: "command_faults.mark = { on = 'a', command = ['touch', 'marked'] }".to_owned(),
        steps: "{ fault = { command = 'mark' } }, { run = { on = 'a', command = ['test', '-e', 'marked'] } }"
            .to_owned(),
        ..Proof::default()
    }
}
