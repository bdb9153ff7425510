//! The trials of the command `regatta`.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use serde_json::json;

use crate::{Outcome, Row, Trial};

/// The arguments of `regatta`, and its exit code.
type Prepared = Outcome<(String, i32)>;

pub(crate) const ROWS: &[Row] = &[
    row("`run`: nodes", 5, nodes),
    row("`run`: names", 10_000, |count| names(count, 0, "")),
    row("`run`: names, 20 changes a second", 200, |count| names(count, 20, "")),
    row("`run`: the same with `always` over the names", 200, |count| names(count, 20, ONE_OWNER)),
    row("`run`: steps", 1_000, steps),
    row("`run`: minutes", 6, minutes),
    row("`run`: recorded operations", 30_000, |count| recorded(count, 8, 0)),
    Row {
        mib_max: Some(2_048),
        ..row("`run`: MB of history, up to its limit", 140, |mb| {
            recorded(mb * 5, 100_000, if mb > 1_073 { 2 } else { 0 })
        })
    },
    row("`run`: programs that start", 100, programs),
    row("`run`: KB in each of 200 bodies", 100, |kb| bodies(kb, "")),
    row("`run`: the same with a check of one field", 100, |kb| bodies(kb, "check = 'body.ok'")),
    row("`run`: the same with a check of each item", 100, |kb| {
        bodies(kb, "check = 'body.items.all(it, it.price > 0)'")
    }),
    row("`run`: rows of CSV with 20 columns", 10_000, table),
    row("`explore`: seeds", 20, seeds),
    row("`shrink`: nodes", 3, shrink),
    row("`check`: files", 1_000, files),
    row("`linear`: operations on registers", 10_000, registers),
    row("`linear`: transactions", 10_000, transactions),
    Row { mib_max: Some(150), ..row("`bench`: rounds of a minute", 1, rounds) },
];

const ONE_OWNER: &str = "expect = [{ id = 'one', always = 'names.all(name, name.owners.size() <= 1)' }]";
const MESHED: &str = "{ await = 'nodes.all(n, n.members.size() == nodes.size())' }";

const fn row(name: &'static str, usual: u64, prepare: fn(u64) -> Prepared) -> Row {
    Row { name, usual, trial: Trial::Command(prepare), mib_max: None }
}

/// Writes a scenario for the simulator, and runs it with this verb and these options.
fn simulated(verb: &str, keys: &str) -> Prepared {
    fs::write("it.toml", format!("about = 'x'\nworlds = ['sim']\ntimeout = '2h'\n{keys}"))?;
    Ok((format!("{verb} it.toml"), 0))
}

fn nodes(count: u64) -> Prepared {
    simulated(
        "run",
        &format!("node = [{{ name = 'n', count = {count} }}]\nstep = [{MESHED}, {{ sleep = '10s' }}]"),
    )
}

fn names(count: u64, per_second: u64, expectation: &str) -> Prepared {
    let holder = format!("{{ on = 'n1', behaviour = 'holder', args.count = {count} }}");
    let churn = (per_second > 0)
        .then(|| format!("{{ on = 'n2', behaviour = 'churn', args.per_second = {per_second} }}"));
    let keys = format!(
        "node = [{{ name = 'n', count = 3 }}]\nprocess = [{holder}, {}]\n{expectation}
        step = [{{ sleep = '10s' }}, {{ await = 'nodes.all(n, n.names_count >= {count})' }}]",
        churn.unwrap_or_default()
    );
    simulated("run", &keys)
}

fn steps(count: u64) -> Prepared {
    let steps = format!("{MESHED}, {{ sleep = '1ms' }},\n").repeat(count as usize / 2);
    simulated("run", &format!("node = [{{ name = 'n', count = 3 }}]\nstep = [{steps}]"))
}

fn minutes(count: u64) -> Prepared {
    simulated(
        "run",
        &format!("node = [{{ name = 'n', count = 3 }}]\nstep = [{{ sleep = '{count}min' }}, {MESHED}]"),
    )
}

/// A client prints the history of a register whose values have so many bytes.
fn recorded(count: u64, bytes: usize, code: i32) -> Prepared {
    let padding = "x".repeat(bytes);
    write_history(count, |number| {
        let value = json!(format!("{}{padding}", number / 2));
        if number % 2 == 0 { ("write", value.clone(), value) } else { ("read", value.clone(), value) }
    })?;
    let keys = "node = [{ name = 'n', cluster = false }]\nstep = [{ sleep = '5s' }]
        process = [{ on = 'n', command = ['grep', '--line-buffered', '^', '{{project}}/history.jsonl'], history = 'jepsen' }]
        expect = [{ id = 'linearizable', history = 'jepsen' }]";
    Ok((simulated("run", keys)?.0, code))
}

fn programs(count: u64) -> Prepared {
    let script = format!("for i in $(seq {count}); do /bin/true; done");
    let step = format!("{{ run = {{ on = 'n', command = ['sh', '-c', '{script}'] }}, within = '1min' }}");
    simulated("run", &format!("node = [{{ name = 'n', cluster = false }}]\nstep = [{step}]"))
}

fn bodies(kb: u64, check: &str) -> Prepared {
    let item = |id: u64| json!({ "id": id, "name": format!("Crème brûlée no. {id}"), "price": 0.5 + id as f64 / 7.0, "tags": ["a", "b"] });
    let count = kb * 1_000 / item(kb).to_string().len() as u64;
    let body = json!({ "items": Vec::from_iter((0..count).map(item)), "ok": true });
    http_load(&body.to_string(), check)
}

fn table(rows: u64) -> Prepared {
    let mut file = BufWriter::new(File::create("rows.csv")?);
    writeln!(file, "id,name{}", String::from_iter((2..20).map(|column| format!(",c{column}"))))?;
    for id in 0..rows {
        writeln!(file, "{id},\"Doe, Jane\"{}", ",12.5".repeat(18))?;
    }
    file.flush()?;
    http_load("{}", "data = 'rows.csv'\npath = '/{{row.id}}?name={{row.name}}'")
}

/// 200 requests to a server in this process, whose work therefore does not count.
fn http_load(body: &str, keys: &str) -> Prepared {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let response = Arc::new(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let ends = BufReader::new(&stream).lines().map_while(Result::ok).filter(String::is_empty);
            ends.map(|_| (&stream).write_all(response.as_bytes())).find(Result::is_err);
        }
    });

    let text = format!(
        "about = 'x'\nworlds = ['inproc']\nnode = [{{ name = 'n', cluster = false }}]\nstep = [{{ load = 'it' }}]
        [[load]]\nid = 'it'\nfrom = 'n'\nmodel = 'closed'\nmessages = 200\n[load.http]\nurl = 'http://{address}'\n{keys}"
    );
    fs::write("it.toml", text)?;
    Ok(("run it.toml".to_owned(), 0))
}

fn seeds(count: u64) -> Prepared {
    let keys = "node = [{ name = 'n', count = 3 }]\nprocess = [{ on = 'n1', behaviour = 'echo', global = 'e' }]
        step = [{ sleep = '5s' }]\nexpect = [{ id = 'agreed', finally = 'nodes.all(n, n.names_digest == nodes[0].names_digest)' }]";
    simulated(&format!("explore --seeds=1..{count} --jobs=1"), keys)
}

/// The failure needs two nodes.
fn shrink(count: u64) -> Prepared {
    let file = include_str!("../../../examples/leader.toml");
    fs::write(
        "it.toml",
        file.replace("count = 3", &format!("count = {count}")).replace("== 3", &format!("== {count}")),
    )?;
    Ok(("shrink it.toml".to_owned(), 0))
}

fn files(count: u64) -> Prepared {
    fs::create_dir("scenarios")?;
    for number in 0..count {
        fs::write(format!("scenarios/{number}.toml"), include_str!("../../../examples/leader.toml"))?;
    }
    Ok(("check scenarios".to_owned(), 0))
}

fn registers(count: u64) -> Prepared {
    write_history(count, |number| {
        if number % 2 == 0 {
            ("write", json!(number), json!(number))
        } else {
            ("read", json!(null), json!(number - 1))
        }
    })?;
    Ok(("linear history.jsonl".to_owned(), 0))
}

/// Each reads a list and appends to it, until that has 16 elements.
fn transactions(count: u64) -> Prepared {
    write_history(count, |number| {
        let (key, append) = (number / 16, json!(["append", number / 16, number]));
        (
            "txn",
            json!([["r", key, null], append]),
            json!([["r", key, Vec::from_iter(key * 16..number)], append]),
        )
    })?;
    Ok(("linear history.jsonl".to_owned(), 0))
}

/// Ten clients take turns. `operation` gives the function of each, and its values at the start and at the end.
fn write_history(
    count: u64,
    operation: impl Fn(u64) -> (&'static str, serde_json::Value, serde_json::Value),
) -> Outcome<()> {
    let mut file = BufWriter::new(File::create("history.jsonl")?);
    for number in 0..count {
        let (function, invoked, answered) = operation(number);
        for (stage, value) in [("invoke", invoked), ("ok", answered)] {
            writeln!(
                file,
                "{}",
                json!({ "process": number % 10, "type": stage, "f": function, "value": value })
            )?;
        }
    }
    Ok(file.flush()?)
}

fn rounds(count: u64) -> Prepared {
    let keys = "node = [{ name = 'n', count = 2 }]\nprocess = [{ on = 'n2', behaviour = 'echo', global = 'echo' }]
        step = [{ id = 'ready', await = \"'echo' in nodes[0].names\" }]
        load = [{ id = 'ask', after = 'ready', from = 'n1', to = 'echo', model = 'open', rate = 20, duration = '60s' }]";
    simulated(&format!("bench --rounds={count}"), keys)
}
