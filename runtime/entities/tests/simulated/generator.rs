//! The scenario file of a seed: a drill, or a short storm of faults under clients.

use regatta_harness::behaviour::Random;

use super::drills;
use super::rig::pick;

pub(crate) fn scenario(seed: u64) -> String {
    let random = &mut Random::apart(seed, "entities");
    let order = pick(random, &["fifo", "seeded"]);
    let body = if random.happens(0.1) { storm(random) } else { drill(random) };
    format!("worlds = ['sim']\ntimeout = '20min'\nprocess_order = '{order}'\n{body}")
}

fn drill(random: &mut Random) -> String {
    let drill = drills::draw(random);
    let name = drill.name;
    let nodes = pick(random, drill.nodes);
    format!(
        r#"about = "Entities keep their promises about {name}."
node = [{{ name = "n", count = {nodes}, expect_nodes = {nodes} }}]
process = [
    {{ on = "n", behaviour = "member" }},
    {{ on = "n1", behaviour = "drill", args = {{ of = "{name}" }} }},
]
step = [{{ act = "drill" }}, {{ await = "nodes.exists(n, 'done' in n.names)", within = "15min" }}]
expect = [{{ id = "no-panic", history = "no-panic" }}]
"#
    )
}

fn storm(random: &mut Random) -> String {
    let shards = pick(random, &[1, 2, 5]);
    let idle_ms = pick(random, &[4, 200, 60_000]);
    let entities_max = pick(random, &[1, 1_000]);
    let fault_points = pick(random, &[0.0, 0.02, 0.2]);
    let strikes: String = (0..=random.below(2)).map(|_| strike(random)).collect();
    let all_owned = format!("nodes.all(n, n.names.size() == {shards})");
    format!(
        r#"about = "Under faults, each call takes effect at one instant, and in the end every shard has an owner."
calm = "2min"
fault_points = {fault_points}
node = [{{ name = "n", count = 3, expect_nodes = 3 }}]
process = [
    {{ on = "n", behaviour = "host", args = {{ shards = {shards}, idle_ms = {idle_ms}, entities_max = {entities_max} }} }},
    {{ on = "n", behaviour = "client", args = {{ every_ms = 150, timeout_ms = 12000 }} }},
]
step = [
    {{ sleep = "5s" }},
{strikes}]
expect = [{{ id = "linearizable", history = "client" }}, {{ id = "all-owned", finally = "{all_owned}" }}]
"#
    )
}

fn strike(random: &mut Random) -> String {
    let fault = pick(
        random,
        &["crash =", "pause =", "isolate =", "offset = '-20s', clock =", "offset = '1h', clock ="],
    );
    let hold_ms = 1 + random.below(6_000);
    let sleep_ms = hold_ms + 1 + random.below(500);
    format!("    {{ fault = {{ {fault} 'one', hold = '{hold_ms}ms' }} }}, {{ sleep = '{sleep_ms}ms' }},\n")
}
