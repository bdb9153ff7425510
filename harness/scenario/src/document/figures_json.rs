//! Figures as documents have them: with those that have no field in [`Figures`], and with `null` for what was not measured.
//!
//! The fields of [`Figures`] are fixed. In memory, both kinds of information are comments in its log.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::Figures;
use super::figures::FigureInfo;
use super::lost::Figure;

impl Figures {
    /// The figure with this name; `None` if it was not measured.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<f64> {
        self.numbers().get(name).copied()
    }

    /// Adds a figure that has no field, such as `p95_us`. It replaces an earlier figure of that name.
    pub fn set(&mut self, name: &str, value: f64) {
        self.log += &format!("{LINE}{},{name}\n", json!(Figure(value)));
    }

    /// Notes that a figure was not measured. Its field gets its default, and documents and conditions have `null`.
    pub fn set_absent(&mut self, name: &str) {
        let mut fields = self.fields();
        fields.remove(name);
        let log = std::mem::take(&mut self.log) + &format!("{LINE}null,{name}\n");
        let steps = std::mem::take(&mut self.steps);
        *self = Self { log, steps, ..Self::deserialize(fields).expect("each field has a default") };
    }

    /// Takes the interval log out. The figures that have no field stay.
    pub fn take_log(&mut self) -> String {
        let log = std::mem::take(&mut self.log);
        let (figures, rest): (Vec<&str>, Vec<&str>) =
            log.split_inclusive('\n').partition(|line| line.starts_with(LINE));
        self.log = figures.concat();
        rest.concat()
    }

    /// Each figure as JSON, by its name. One that was not measured is `null`.
    #[must_use]
    pub fn values(&self) -> Map<String, Value> {
        let mut values = self.fields();
        for figure in FigureInfo::all() {
            values.entry(figure.name).or_insert(Value::Null);
        }
        for (value, name) in self.log.lines().filter_map(|line| line.strip_prefix(LINE)?.split_once(',')) {
            values.insert(name.to_owned(), serde_json::from_str(value).unwrap_or_default());
        }
        values
    }

    /// The fields, without the long ones: `log` and `steps`.
    fn fields(&self) -> Map<String, Value> {
        let short = json!(Self { log: String::new(), steps: Vec::new(), model: self.model.clone(), ..*self });
        let Value::Object(mut fields) = short else { unreachable!("a struct is an object") };
        fields.remove("steps");
        fields
    }
}

/// [`Figures`] in the shape that documents have.
#[derive(Debug, Clone)]
pub struct FiguresJson(pub Figures);

impl Serialize for FiguresJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut figures = self.0.clone();
        let mut values = figures.values();
        let log = figures.take_log();
        if !log.is_empty() {
            values.insert("log".to_owned(), log.into());
        }
        values.insert("steps".to_owned(), json!(figures.steps.into_iter().map(Self).collect::<Vec<_>>()));
        values.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for FiguresJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut values = Map::deserialize(deserializer)?;
        let steps = values.remove("steps").map_or(Ok(Vec::new()), Vec::<Self>::deserialize);
        let steps = steps.map_err(D::Error::custom)?.into_iter().map(|step| step.0).collect();

        // A field that can be `None` needs no comment.
        let defaults = Figures::default().fields();
        let mut lines = String::new();
        values.retain(|name, value| {
            let needs_line = match defaults.get(name) {
                Some(default) => value.is_null() && !default.is_null(),
                None => Figure::deserialize(&*value).is_ok(),
            };
            if needs_line {
                lines += &format!("{LINE}{value},{name}\n");
            }
            !needs_line
        });

        let figures = Figures::deserialize(values).map_err(D::Error::custom)?;
        Ok(Self(Figures { log: figures.log.clone() + &lines, steps, ..figures }))
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for FiguresJson {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Figures".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let figure = json!({ "anyOf": [generator.subschema_for::<Figure>(), { "type": "null" }] });
        let mut schema = Figures::json_schema(generator).to_value();
        for name in crate::model::Load::figures_that_may_be_absent() {
            let description = match schema["properties"][name].get("description") {
                Some(description) => description.clone(),
                None => json!(FigureInfo::all().find(|it| it.name == name).map(|it| it.title)),
            };
            schema["properties"][name] = figure.clone();
            schema["properties"][name]["description"] = description;
        }

        // Those of the nodes, such as `web.memory_mib`.
        schema["additionalProperties"] = figure;
        schema.try_into().expect("it is an object")
    }
}

/// For the figures of a run's loads, by `#[serde(with)]`.
pub(super) mod by_load {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(
        loads: &BTreeMap<String, Figures>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_map(loads.iter().map(|(id, figures)| (id, FiguresJson(figures.clone()))))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeMap<String, Figures>, D::Error> {
        let loads = BTreeMap::<String, FiguresJson>::deserialize(deserializer)?;
        Ok(loads.into_iter().map(|(id, figures)| (id, figures.0)).collect())
    }
}

/// How a comment begins that holds the value of a figure as JSON, and then its name.
const LINE: &str = "#Figure=";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::lost::LOST;

    #[test]
    fn added_and_absent_figures_read_back_and_stay_out_of_the_log() {
        let mut figures = Figures { rss_peak_mib: 30.0, log: "#other\n".to_owned(), ..Figures::default() };
        figures.set("p95_us", LOST);
        figures.set("web.memory_mib", 2.5);
        figures.set_absent("rss_peak_mib");
        figures.steps = vec![figures.clone()];

        let written = json!(FiguresJson(figures));
        let fields = ["p95_us", "web.memory_mib", "rss_peak_mib", "saturation_rate", "log"];
        for one in [&written, &written["steps"][0]] {
            assert_eq!(
                json!(fields.map(|name| one.get(name).expect(name))),
                json!(["lost", 2.5, null, null, "#other\n"])
            );
        }

        let read = FiguresJson::deserialize(&written).expect("figures");
        assert_eq!(
            ["p95_us", "web.memory_mib", "rss_peak_mib"].map(|name| read.0.get(name)),
            [Some(LOST), Some(2.5), None]
        );
        assert_eq!(json!(read), written);
    }
}
