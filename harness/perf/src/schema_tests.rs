//! The published JSON Schemas in `docs/schema` are those of the types.

use std::path::Path;

use regatta_scenario::document::RunDocument;
use regatta_scenario::document::explore::Exploration;
use schemars::{Schema, schema_for};

use crate::bench::Benchmark;
use crate::gate::GateResult;
use crate::self_test::SelfTest;
use crate::tiers::exact::AcceptedValues;

#[test]
fn the_published_schemas_are_those_of_the_types() {
    let scenario = Schema::try_from(regatta_scenario::schema()).expect("a schema is an object");
    for (name, schema) in [
        ("scenario", scenario),
        ("run", schema_for!(RunDocument)),
        ("explore", schema_for!(Exploration)),
        ("bench", schema_for!(Benchmark)),
        ("gate", schema_for!(GateResult)),
        ("self-test", schema_for!(SelfTest)),
        ("exact", schema_for!(AcceptedValues)),
    ] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/schema");
        let path = folder.join(format!("{name}.schema.json"));
        let text = serde_json::to_string_pretty(&schema).expect("a schema is JSON") + "\n";
        if std::env::var_os("UPDATE_SCHEMAS").is_some() {
            std::fs::write(&path, &text).expect("the folder can be written");
        }
        let published = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(published == text, "{} is outdated; run this test with UPDATE_SCHEMAS=1", path.display());
    }
}

#[test]
fn a_schema_describes_its_fields_and_names_the_required_ones() {
    let schema = schema_for!(Benchmark);
    let schema = schema.as_value();
    let required = schema["required"].as_array().expect("a list");
    assert!(required.iter().any(|name| name == "rounds"), "{required:?}");
    assert!(schema["properties"]["rounds"]["description"].as_str().is_some_and(|text| !text.is_empty()));
}
