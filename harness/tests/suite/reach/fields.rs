//! Each field of conditions, with a value that it has only if it follows what happens on the nodes.

use super::{Kind, Proof};

pub(super) fn proofs(kind: Kind) -> Vec<Proof> {
    let mut proofs = vec![
        of_a_process(),
        of_a_failed_step(),
        of_restarts(kind),
        of_packets(),
        of_the_cluster(),
        of_messages(),
        of_loads(kind),
    ];
    proofs.extend(of_broken_promises());
    proofs
}

/// Rows whose conditions must hold at some time.
fn sometimes<const N: usize>(rows: [(&'static str, &str); N]) -> Vec<(&'static str, String)> {
    rows.map(|(name, condition)| (name, format!("sometimes = \"{condition}\""))).into()
}

fn of_a_process() -> Proof {
    let rows = sometimes([
        ("nodes.name", "nodes[0].name == 'a'"),
        ("nodes.trust", "nodes[0].trust == 'member'"),
        ("nodes.build", "nodes[0].build == 'current'"),
        ("nodes.running", "nodes[0].running && !nodes[1].running"),
        ("nodes.ready", "nodes[0].ready && !nodes[1].ready"),
        ("nodes.states", "'heard' in nodes[0].states"),
        ("nodes.memory_kib", "steps.heard.outcome == 'ok' && nodes[0].memory_kib > 1024"),
        ("nodes.processes.label", "nodes[0].processes.exists(p, p.label == 'it')"),
        ("nodes.processes.names", "nodes[0].processes.exists(p, 'witness' in p.names)"),
        ("nodes.groups", "nodes[0].groups.team == ['it']"),
        ("nodes.names", "nodes[0].names.boss == 'a'"),
        ("nodes.names_count", "nodes[0].names_count == 1"),
        ("nodes.names_digest", "nodes[0].names_digest != nodes[1].names_digest"),
        ("names.name", "names[0].name == 'boss'"),
        ("names.owners", "names[0].owners == ['a']"),
        ("names.sides.nodes", "names[0].sides[0].nodes == ['a']"),
        ("names.sides.owners", "names[0].sides[0].owners == ['a']"),
        ("downs.watcher", "downs[0].watcher == 'a'"),
        ("downs.process", "downs[0].process == 'it'"),
        ("downs.kind", "downs[0].kind == 'monitor'"),
        ("downs.reason", "downs[0].reason == 'killed'"),
        ("downs.count", "downs[0].count == 1"),
        ("steps.outcome", "steps.heard.outcome == 'ok'"),
        ("steps.reply", "steps.asked.reply.size() > 0"),
        ("faults.active", "faults.down.active"),
        ("faults.hits", "faults.down.hits == 1"),
        ("faults.lasted_ms", "faults.down.lasted_ms >= 10"),
    ]);
    let steps = "{ register = { process = 'it', global = 'boss' } }, { join = { process = 'it', group = 'team' } },
        { await = 'nodes[0].ready' }, { fault = { id = 'down', crash = 'b' } }, { sleep = '10ms' },
        { await = 'nodes[0].names_count == 1 && nodes[0].groups.size() == 1' },
        { id = 'asked', call = { from = 'a', to = 'echo', payload = '40B' } },
        { monitor = { from = 'a', to = 'it' } }, { kill = { process = 'it' } }, { await = 'downs.size() == 1' }";
    Proof { rows, processes: "{ on = 'a', behaviour = 'echo' }", steps: steps.to_owned(), ..Proof::default() }
}

fn of_a_failed_step() -> Proof {
    Proof {
        rows: vec![("steps.error", "never = \"steps.missed.error.contains('asleep')\"".to_owned())],
        keys: "tolerate = ['failed-steps']".to_owned(),
        steps: "{ id = 'missed', await = \"'asleep' in nodes[0].states\", within = '10ms' }".to_owned(),
        fails_with: Some("expectation `steps-error`"),
        ..Proof::default()
    }
}

fn of_restarts(kind: Kind) -> Proof {
    let ends_once = "{ on = 'a', restart = 'always', command = ['sh', '-c', 'mkdir ran || exec sleep 600'] }";
    Proof {
        rows: sometimes([("nodes.restarts", "nodes[0].restarts == 1 && nodes[1].restarts == 0")]),
        processes: if kind == Kind::Program { ends_once } else { "" },
        steps: "{ await = 'nodes[0].restarts == 1' }".to_owned(),
        ..Proof::default()
    }
}

fn of_packets() -> Proof {
    let rows = sometimes([
        ("faults.dropped", "faults.lost.dropped > 0"),
        ("faults.delayed", "faults.late.delayed > 0"),
        ("faults.duplicated", "faults.twice.duplicated > 0"),
        ("faults.corrupted", "faults.flipped.corrupted > 0"),
    ]);
    let steps = "{ fault = { id = 'lost', loss = 0.1 } }, { fault = { id = 'late', latency = '1ms' } },
        { fault = { id = 'twice', duplicate = 0.1 } }, { fault = { id = 'flipped', corrupt = 0.1 } },
        { await = 'faults.all(id, faults[id].hits > 0)' }";
    Proof { rows, steps: steps.to_owned(), ..Proof::default() }
}

fn of_the_cluster() -> Proof {
    let rows = sometimes([
        ("nodes.members", "'b' in nodes[0].members"),
        ("nodes.connections", "'b' in nodes[0].connections"),
        ("nodes.view", "nodes[0].view.startsWith('a b')"),
        ("nodes.statuses", "nodes[0].statuses.b == 'down'"),
        ("nodes.nodes_down", "nodes[0].nodes_down > 0"),
        ("nodes.connections_down", "nodes[0].connections_down > 0"),
        ("nodes.handshakes_refused", "nodes[0].handshakes_refused > 0"),
        ("nodes.requests_denied", "nodes.exists(n, n.requests_denied > 0)"),
    ]);
    let steps = "{ await = \"'strict' in nodes[0].connections\" },
        { spawn = { from = 'a', on = 'strict', factory = 'sink', expect = 'refused' } }, { kill = { node = 'b' } },
        { await = 'nodes[0].nodes_down > 0 && nodes[0].handshakes_refused > 0', within = '30s' }";
    Proof {
        rows,
        keys: "trust = { member = { ca = 'main' }, foreign = { ca = 'other' } }".to_owned(),
        nodes: r#"{ name = 'stranger', trust = 'foreign' },
                  { name = 'strict', acl = 'grant = [{ peer = "node/*", verb = "send", target = "*" }]' }"#,
        steps: steps.to_owned(),
        needs_cluster: true,
        ..Proof::default()
    }
}

fn of_messages() -> Proof {
    let rows = sometimes([
        ("received.messages", "received.exists(p, received[p].messages == 3)"),
        ("received.bytes", "received.exists(p, received[p].bytes == 96)"),
        ("received.senders", "received.exists(p, received[p].senders == 1)"),
        ("received.gaps", "received.exists(p, received[p].gaps > 0)"),
        ("received.calls", "received.exists(p, received[p].calls > 0)"),
        ("received.calls_failed", "received.exists(p, received[p].calls_failed > 0)"),
        ("received.calls_timed_out", "received.exists(p, received[p].calls_timed_out > 0)"),
        ("nodes.processes.mailbox", "nodes[0].processes.exists(p, p.mailbox == 2)"),
        ("nodes.messages_dropped", "nodes[0].messages_dropped > 0"),
    ]);
    let processes = "{ on = 'a', behaviour = 'sink', mailbox = { messages = 2, overflow = 'drop-newest' } },
        { on = 'a', behaviour = 'sink', label = 'tiny', mailbox = { messages = 1, overflow = 'drop-newest' } },
        { on = 'b', behaviour = 'ticker', args = { to = 'tiny', count = 20 } },
        { on = 'a', behaviour = 'server' }, { on = 'a', behaviour = 'asker', args = { to = 'server', deadline_ms = 50 } }";
    let steps = "{ pause = { process = 'server' } }, { pause = { process = 'sink' } },
        { send = { from = 'a', to = 'sink', count = 3 } }, { await = 'nodes[0].processes.exists(p, p.mailbox == 2)' },
        { resume = { process = 'sink' } }, { await = 'received.sink.messages == 2' }, { send = { from = 'a', to = 'sink' } },
        { await = 'received.sink.messages == 3 && received.asker.calls_timed_out > 0 && received.tiny.gaps > 0' },
        { resume = { process = 'server' } }";
    Proof { rows, processes, steps: steps.to_owned(), needs_cluster: true, ..Proof::default() }
}

/// A correct runtime keeps these at 0, so a process forges what they count. That fails every run.
fn of_broken_promises() -> [Proof; 4] {
    ["received.out_of_order", "received.duplicates", "received.corrupt", "received.uninvited"].map(|name| {
        let field = name.trim_start_matches("received.");
        let rule = format!("never = 'received.exists(p, received[p].{field} > 0)'");
        Proof {
            rows: vec![(name, rule)],
            steps: format!(
                "{{ spawn = {{ from = 'a', on = 'a', factory = 'forger', label = 'forger', args = {{ field = '{field}' }} }} }},
                 {{ await = 'received.forger.{field} > 0' }}"
            ),
            needs_cluster: true,
            fails_with: Some("received.exists(p, "),
            ..Proof::default()
        }
    })
}

/// A figure that a load does not measure is `null`, which fails each bound. It must never be 0 instead.
fn of_loads(kind: Kind) -> Proof {
    let row = |field: &'static str| {
        let condition = match field {
            "done" => "loads.good.done".to_owned(),
            "errors" => "loads.good.errors == 0 && loads.bad.errors > 0".to_owned(),
            "requests" | "replies" | "in_flight" | "rate" => format!("loads.good.{field} > 0"),
            // On a quiet machine, so short a load may have none.
            "context_switches_per_message" => {
                format!("loads.good.{field} == null || loads.good.{field} >= 0")
            }
            // The server takes 2 ms.
            time if time.ends_with("_us") => format!("loads.good.{time} >= 2000"),
            _ => format!("loads.good.{field} != 0"),
        };
        (&*format!("loads.{field}").leak(), format!("finally = '{condition}'"))
    };
    let load = |id, path| {
        format!(
            "[[load]]\nid = '{id}'\nfrom = 'b'\nmodel = 'closed'\nmessages = 20
             http = {{ to = 'a', port = 7080, path = '/{path}' }}\n"
        )
    };
    Proof {
        rows: regatta_scenario::condition::fields("loads").into_iter().map(row).collect(),
        keys: load("good", "0") + &load("bad", "{{number}}"),
        processes: if kind == Kind::Member { "{ on = 'a', behaviour = 'witness-http' }" } else { "" },
        steps: "{ load = 'good' }, { load = 'bad' }".to_owned(),
        ..Proof::default()
    }
}
