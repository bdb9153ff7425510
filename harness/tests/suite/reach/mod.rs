//! Tests the table "What reaches what" of `docs/WORLDS.md`.
//!
//! The rows come from the scenario's model: each fault, each kind of expectation and each field of conditions needs an entry in the
//! manual and a [`Proof`] here. Where the manual says that it works, the proof must show its effect. Elsewhere it must be refused.

mod expectations;
mod faults;
mod fields;
pub(crate) mod witness;

use std::collections::BTreeSet;
use std::fmt::Write as _;

use libtest_mimic::Trial;
use regatta_scenario::{Words, World, exit};

use crate::Project;

/// The kinds of process, in the order of the table's columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Member,
    Service,
    Threads,
    Program,
}

/// A run that shows the effect of some rows. The nodes `a` and `b` each run a [`witness`], and `a` has heard of `b`.
#[derive(Default)]
struct Proof {
    /// The name of each row, with the expectation that shows it, or nothing if the steps do.
    rows: Vec<(&'static str, String)>,
    /// Further keys of the file, and further entries of its lists.
    keys: String,
    nodes: &'static str,
    processes: &'static str,
    steps: String,
    /// Whether those use the cluster. They are left out for the other kinds, so that only the row can be the cause of a refusal.
    needs_cluster: bool,
    /// What the report says, if the effect is that the run fails.
    fails_with: Option<&'static str>,
}

/// A test for each world and each kind of process.
pub(crate) fn trials() -> Vec<Trial> {
    let mut trials = vec![Trial::test("reach::each_variant_of_the_model_has_a_row_and_a_proof", || {
        each_variant_of_the_model_has_a_row_and_a_proof();
        Ok(())
    })];
    for kind in [Kind::Member, Kind::Service, Kind::Threads, Kind::Program] {
        for &world in World::ALL {
            let place = if world == World::Docker { "a_container" } else { world.name() };
            let name = format!("reach::the_table_holds_for_{kind:?}_in_{place}").to_lowercase();
            let trial = Trial::test(name, move || Ok(check_column(kind, world)?));
            let is_linux = cfg!(all(target_os = "linux", not(regatta_portable)));
            // Each column runs a command.
            let lacks_tracer = world == World::Sim && !cfg!(target_arch = "x86_64");
            trials.push(trial.with_ignored_flag(world == World::Docker || !is_linux || lacks_tracer));
        }
    }
    trials.push(Trial::test("reach::check_names_a_fault_that_cannot_reach_its_node", || {
        check_names_a_fault_that_cannot_reach_its_node();
        Ok(())
    }));
    trials
}

fn check_names_a_fault_that_cannot_reach_its_node() {
    let file = |keys: &str, target: &str| {
        Project::with_text(&format!(
            "{keys}\nnode = [{{ name = 'a', cluster = false }}, {{ name = 'b' }}]
             process = [{{ on = 'a', behaviour = 'sink' }}]
             step = [{{ fault = {{ clock = '{target}', offset = '1h' }} }}]"
        ))
    };
    for (keys, target, verb, code) in [
        ("worlds = ['inproc']", "a", "check", exit::UNSUPPORTED),
        ("worlds = ['sim', 'inproc']", "a", "check", exit::PASS),
        ("worlds = ['inproc']", "all", "run", exit::PASS),
        ("worlds = ['inproc']\ntolerate = ['idle-faults']", "a", "run", exit::PASS),
    ] {
        let report = file(keys, target).suite(&format!("regatta {verb}"), code.into());
        assert!(report.contains("the fault `clock` cannot reach `a`"), "{report}");
    }
    assert!(!file("worlds = ['sim']", "a").suite("regatta check", 0).contains("cannot reach"));
}

fn each_variant_of_the_model_has_a_row_and_a_proof() {
    let schema = regatta_scenario::schema();
    let mut model = BTreeSet::from_iter(regatta_scenario::condition::field_paths());
    for choice in ["/$defs/faults/allOf/0/oneOf", "/properties/expect/items/allOf/0/oneOf"] {
        let variants = schema.pointer(choice).and_then(|it| it.as_array()).expect("the schema has it");
        for variant in variants {
            // `cpu-limit` also requires `cpu`.
            let keys = variant["required"].as_array().into_iter().flatten().filter_map(|key| key.as_str());
            model.insert(keys.max_by_key(|key| key.len()).expect("a key").to_owned());
        }
    }

    let rows = proofs(Kind::Member).into_iter().flat_map(|proof| proof.rows);
    let proven = BTreeSet::from_iter(rows.map(|(name, _)| name.to_owned()));
    assert_eq!(Vec::from_iter(model.symmetric_difference(&proven)), [""; 0]);
    for name in &model {
        assert!(cells_of(name).is_some(), "docs/WORLDS.md has no row for `{name}`");
    }
}

fn proofs(kind: Kind) -> Vec<Proof> {
    [faults::proofs(kind), expectations::proofs(kind), fields::proofs(kind)].into_iter().flatten().collect()
}

/// Returns the reports of all runs that contradict the manual.
fn check_column(kind: Kind, world: World) -> Result<(), String> {
    let mut wrong = String::new();
    if !works("the process itself", kind, world) {
        let (code, report) = run(kind, world, &Proof::default(), &[]);
        return if code == exit::UNSUPPORTED { Ok(()) } else { Err(report) };
    }

    for proof in proofs(kind) {
        let (working, refused): (Vec<_>, Vec<_>) =
            proof.rows.iter().partition(|(name, _)| works(name, kind, world));

        // A control has no rows. It is exact only in virtual time.
        if !working.is_empty() || proof.rows.is_empty() && world == World::Sim {
            let (code, report) = run(kind, world, &proof, &working);
            let is_right = match proof.fails_with {
                Some(reason) => code == exit::EXPECTATION_FAILED && report.contains(reason),
                None => code == exit::PASS,
            };
            if !is_right {
                let names = Vec::from_iter(working.iter().map(|(name, _)| name));
                let _ = writeln!(wrong, "=== no effect: {names:?}\n{report}");
            }
        }

        let bare = Proof::default();
        for row in refused {
            let (code, report) = run(kind, world, if proof.needs_cluster { &bare } else { &proof }, &[row]);
            if code != exit::UNSUPPORTED && !(code == exit::BAD_FILE && report.contains("cannot reach")) {
                let _ = writeln!(wrong, "=== not refused: {}\n{report}", row.0);
            }
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong) }
}

/// Returns the exit code and the report.
fn run(kind: Kind, world: World, proof: &Proof, rows: &[&(&str, String)]) -> (u8, String) {
    let Proof { keys, nodes, processes, steps, .. } = proof;
    let (node, process) = witness::keys(kind);
    let expected = rows.iter().filter(|(_, rule)| !rule.is_empty());
    let expected: String = expected
        .map(|(name, rule)| format!("[[expect]]\nid = '{}'\n{rule}\n", name.replace('.', "-")))
        .collect();
    let project = Project::with_text(&format!(
        "worlds = ['{world}']\nseed = 1\ntimeout = '2min'
         node = [{{ name = 'a', {node} }}, {{ name = 'b', {node} }}, {nodes}]
         process = [{{ on = 'a', label = 'it', {process} }}, {{ on = 'b', label = 'peer', {process} }}, {processes}]
         step = [{{ id = 'heard', await = \"'heard' in nodes[0].states\" }}, {steps}]
         {keys}\n{expected}"
    ));

    let command = &mut project.command(&format!("regatta run --world {world} --time-factor 4"));
    let output = command.output().expect("the suite starts");
    let code = output.status.code().and_then(|code| code.try_into().ok()).expect("no signal ends it");
    (code, String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// What the manual says.
fn works(row: &str, kind: Kind, world: World) -> bool {
    let cell =
        cells_of(row).unwrap_or_else(|| panic!("docs/WORLDS.md has no row for `{row}`"))[kind as usize];
    let is_listed = cell.contains(&format!("`{world}`"));
    cell == "yes" || is_listed != cell.starts_with("not ")
}

/// The cells of a row. `names` stands for all fields below it that have no row themselves.
fn cells_of(row: &str) -> Option<Vec<&'static str>> {
    let manual = include_str!("../../../../docs/WORLDS.md");
    let section = manual.split("\n## ").find(|section| section.starts_with("What reaches what"))?;
    let own = section.lines().find_map(|line| {
        let mut cells = line.strip_prefix('|')?.split('|').map(str::trim);
        cells.next()?.split(", ").any(|name| name.trim_matches('`') == row).then(|| cells.collect())
    });
    own.or_else(|| cells_of(row.rsplit_once('.')?.0))
}
