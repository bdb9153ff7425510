//! The file as a whole.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::cluster::{check_leases, nodes, processes, trust};
use super::expect::{expectation, snapshot};
use super::fault::{nemesis, network};
use super::fields::Fields;
use super::known::known;
use super::load::{gate, load};
use super::step::step;
use super::{command_fault, image, points, program, program_reach, totals, verdicts};
use crate::model::{Cell, DISK_LATENCY_DEFAULT, Scenario, TIMEOUT_DEFAULT, World};
use crate::name_text;

/// The latest version of the format. A file without `format` has version 1.
pub(super) const FORMAT: u64 = 1;
/// The timers of a simulated disk count whole milliseconds. A disk beyond the upper bound is broken rather than slow.
const DISK_LATENCIES: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(10);

/// Where a cell comes from.
#[derive(Default)]
pub(super) struct Source {
    /// The name of the file.
    pub(super) file: PathBuf,
    pub(super) text: Arc<str>,
    pub(super) cell: Cell,
    /// Which of the file's cells it is, from 0.
    pub(super) cell_index: usize,
}

/// Reads and checks one cell of a file.
pub(super) fn scenario(f: &Fields<'_>, source: Source) -> Scenario {
    // The version was checked before; the matrix was read, and its values put in.
    f.ask("format", "1", &|| json!({ "type": "integer", "minimum": 1, "maximum": FORMAT }));
    f.describe_key("format", "The version of the file format. The default is `1`.");
    let value = json!({ "type": ["integer", "number", "string", "boolean"] });
    let values = json!({ "type": "array", "minItems": 1, "items": value });
    f.ask("matrix", "", &|| json!({ "type": "object", "additionalProperties": values }));
    f.describe_key(
        "matrix",
        "The scenario runs once for each combination of these values. Elsewhere in the file, `${key}` \
         stands for the current value of `key`.",
    );
    let mut scenario = Scenario {
        name: name_text(source.file.file_stem().unwrap_or_default()),
        file: source.file,
        source: source.text,
        cell: source.cell,
        cell_index: source.cell_index,
        about: f
            .text("about", "Two nodes exchange messages.")
            .about("Why the scenario exists, and what it should show.")
            .not_empty()
            .required(),
        tags: f
            .texts("tags", "registry")
            .about(
                "Words for `--filter`. A scenario with the tag `heavy` or `long` runs only with `--long`, \
                 but `long` still runs in `sim` if the file also lists a real-time world.",
            )
            .or_default(),
        seed: f
            .integer("seed", 0..=u64::MAX)
            .about("Decides the random choices of a run. The default is `1`, and `--seed` overrides it.")
            .optional(),
        timeout: f
            .time("timeout")
            .about(
                "How long the start of the nodes, the steps and the loads may take in total. In `sim`, this \
                 is virtual time, and also the real time for which a run may stand still.",
            )
            .or(TIMEOUT_DEFAULT),
        calm: f
            .time("calm")
            .about(
                "The longest time in which the cluster may recover after the last step, when all faults \
                 have ended. This calm phase does not count against `timeout`.",
            )
            .optional(),
        settled_for: f
            .time("settled_for")
            .about(
                "How long the checks must hold for the calm phase to end, once the clients have answers. \
                 The run waits at most 10 s for a silent client. Without this key, the checks must hold for \
                 10 s.",
            )
            .optional(),
        tolerate: f
            .words("tolerate")
            .about(
                "The problems that do not keep the run from passing.\n\
                 `idle-faults`: a fault reaches nothing.\n\
                 `failed-steps`: a step or a load fails, or the `timeout` ends the steps.\n\
                 `missing-evidence`: a check could not have failed. The two words above together imply \
                 this.\n\
                 `lost-requests`: a load loses requests while no fault is in force.\n\
                 `wrong-answers`: a client that no expectation names gets wrong answers.\n\
                 `refused-messages`: a node cannot read a request or a reply of the other build.",
            )
            .or_default(),
        worlds: f
            .words("worlds")
            .about(
                "The worlds in which the scenario can run. A run takes the first by default. Without this \
                 key, that is `inproc`. A file with programs then takes `namespace`, or `sim` on request.",
            )
            .not_empty()
            .or(vec![if f.context.names.with_programs.is_empty() {
                World::Inproc
            } else {
                World::Namespace
            }]),
        lists_worlds: f.has("worlds"),
        process_order: f
            .word("process_order")
            .about(
                "Whether the ready processes of a node run in the order of their waking in `sim`, or in an \
                 order that the seed chooses.",
            )
            .or_default(),
        constants: f
            .word("constants")
            .about(
                "With `seeded`, the seed shrinks some of the runtime's logs, pages and batches in `sim` to \
                 between one and three entries.",
            )
            .or_default(),
        task_order: f
            .word("task_order")
            .about(
                "With `seeded`, the seed delays tokio tasks in `sim`, makes them yield early, and preempts \
                 simulated threads.",
            )
            .or_default(),
        tcp_chunks: f
            .word("tcp_chunks")
            .about(
                "With `seeded`, the reads and writes of a service's TCP sockets are sometimes short or \
                 merged in `sim`.",
            )
            .or_default(),
        entity_shortcuts: f
            .flag("entity_shortcuts")
            .about("Whether entities take direct messages, and new ids stay on their creator's node.")
            .or(true),
        disk_latency: f
            .duration("disk_latency")
            .about("The longest time of most syncs of the disk in `sim`, from 1ms to 10s.")
            .or(DISK_LATENCY_DEFAULT),
        instant_first_start: f
            .flag("instant_first_start")
            .about("Whether the first syncs of a node with threads take no time at its first start in `sim`.")
            .or(false),
        disk_faults: f
            .words("disk_faults")
            .about(
                "The faults of a disk that `explore` may add. Without this key, it adds power cuts if the \
                 service has files.",
            )
            .or_default(),
        lists_disk_faults: f.has("disk_faults"),
        file_system: f
            .word("file_system")
            .about("Whose rules say what a power cut must leave of real files.")
            .or_default(),
        shared_paths: program::shared_paths(f),
        environment: program::environment(f),
        known: known(f),
        trust: trust(f),
        nodes: f.tables("node", "The nodes of the cluster.", nodes).not_empty().required().concat(),
        network: f
            .table("network", network)
            .about("What the network does to packets during the whole run.")
            .or_default(),
        processes: f
            .tables("process", "Processes that start with their node.", processes)
            .or_default()
            .concat(),
        command_faults: command_fault::definitions(f),
        steps: f.tables("step", "What happens, in order.", step).or_default(),
        nemeses: f.tables("nemesis", "Faults, at random or at given times.", nemesis).or_default(),
        fault_points: f
            .share("fault_points")
            .about("The chance that a `fault_point!` of the service fires, if the seed has switched it on.")
            .or(0.0),
        expectations: f.tables("expect", "What must hold.", expectation).or_default(),
        snapshots: f
            .tables("snapshot", "Views that are compared with an accepted text.", snapshot)
            .or_default(),
        loads: f.tables("load", "Measured traffic.", load).or_default(),
        gates: f.tables("gate", "Bounds on figures.", gate).or_default(),
        needs: BTreeSet::new(),
    };
    if scenario.calm.is_none() {
        f.ignores("settled_for", "the file has no `calm`");
    }
    if scenario.network.is_shaped() {
        f.needs("key", "network");
    }
    f.finish();
    if f.is_right() {
        check(f, &scenario);
        command_fault::allow_for_commands(f, &mut scenario);
        program::allow_for_readiness(f, &mut scenario);
    }
    Scenario { needs: f.context.needs.take(), ..scenario }
}

/// Reports what is wrong between the tables of a file, each of which is right.
fn check(f: &Fields<'_>, scenario: &Scenario) {
    if scenario.about.trim().is_empty() {
        f.report("about", "`about` is empty", "say why the scenario exists");
    }
    if scenario.worlds.iter().enumerate().any(|(at, world)| scenario.worlds[..at].contains(world)) {
        f.report("worlds", "a world is listed twice", None);
    }
    if !DISK_LATENCIES.contains(&scenario.disk_latency) {
        f.report("disk_latency", "`disk_latency` must be from 1ms to 10s", "without the key, it is 10ms");
    }
    if scenario.steps.is_empty() && scenario.expectations.is_empty() && scenario.loads.is_empty() {
        let help = "add a [[step]], for example `await = \"nodes.all(n, n.running)\"`";
        f.report("", "the scenario does nothing: it has no step, expectation or load", help);
    }

    check_leases(f, &scenario.nodes);
    command_fault::check(f, scenario);
    image::check(f, scenario);
    points::check(f, scenario);
    program::check_history_is_printed(f, scenario);
    program_reach::check(f, scenario);
    totals::check(f, scenario);
    verdicts::check(f, scenario);
    verdicts::check_upgrades(f, scenario);
}
