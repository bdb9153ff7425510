//! The figures with which a node replies. A node of the previous build may run 0.1.6, whose reply has another shape.
//!
//! That release has no key for `p95_us` and `saturation_rate`, and sends them as comments in its log. It also sends 0 for what
//! it has not measured. The run removes those figures, because it knows from the scenario which they are.

use regatta_scenario::document::Figures;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

/// The reply to [`NodeCommand::Load`](crate::world::NodeCommand::Load).
#[derive(Debug)]
pub struct LoadReply(pub Figures);

impl<'de> Deserialize<'de> for LoadReply {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut figures = Map::deserialize(deserializer)?;
        move_comments_to_keys(&mut figures);
        Figures::deserialize(figures).map(Self).map_err(de::Error::custom)
    }
}

/// Such a comment is `#Figure=VALUE,NAME`, with the value in JSON.
fn move_comments_to_keys(figures: &mut Map<String, Value>) {
    if let Some(Value::Array(steps)) = figures.get_mut("steps") {
        steps.iter_mut().filter_map(Value::as_object_mut).for_each(move_comments_to_keys);
    }

    let Some(Value::String(log)) = figures.remove("log") else { return };
    let mut rest = String::new();
    for line in log.split_inclusive('\n') {
        match line.strip_prefix("#Figure=").and_then(|comment| comment.trim_end().split_once(',')) {
            Some((value, name)) => {
                figures.insert(name.to_owned(), serde_json::from_str(value).unwrap_or_default());
            }
            None => rest.push_str(line),
        }
    }
    figures.insert("log".to_owned(), rest.into());
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::lost::LOST;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_figures_in_the_log_of_0_1_6_get_their_fields() {
        let reply = json!({
            "p50_us": 7.0,
            "log": "#Failed=2,timeout\n#Figure=\"lost\",p95_us\n#Figure=900.5,saturation_rate\n",
            "steps": [{ "log": "#Figure=12.0,p95_us\n" }],
        });
        let LoadReply(figures) = serde_json::from_value(reply).expect("figures");

        assert_eq!([figures.p50_us, figures.p95_us, figures.saturation_rate], [7.0, LOST, 900.5].map(Some));
        assert_eq!(figures.breakdown.to_string(), "#Failed=2,timeout\n");
        assert_eq!(figures.steps, [Figures { p95_us: Some(12.0), ..Figures::default() }]);
    }
}
