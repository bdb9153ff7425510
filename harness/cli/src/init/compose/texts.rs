//! Turns the texts of a Compose file into those of a scenario, by "Interpolation" of the Compose specification.

use std::collections::BTreeMap;

use regatta_scenario::model::Environment;
use serde_json::Value;

use super::listed;
use super::service::list;

/// Remembers the variables that the scenario refers to.
pub(super) struct Texts<'a> {
    environment: &'a BTreeMap<String, String>,
    /// The value that each has now. It is never written, and only tells apart two that have one name.
    referred: BTreeMap<String, String>,
    /// The entries of `env_from`.
    files: Vec<String>,
}

impl<'a> Texts<'a> {
    pub(super) const fn new(environment: &'a BTreeMap<String, String>, files: Vec<String>) -> Self {
        Self { environment, referred: BTreeMap::new(), files }
    }

    /// A text, a number or a boolean of the file.
    pub(super) fn of(&mut self, written: &Value) -> String {
        let text = written.as_str().map_or_else(|| written.to_string(), str::to_owned);
        without_matrix(&self.interpolate(&text))
    }

    /// A command, which is a list or a line. `None` if a quote of the line is not closed.
    pub(super) fn words(&mut self, written: &Value) -> Option<Vec<String>> {
        match written {
            Value::Array(words) => Some(words.iter().map(|word| self.of(word)).collect()),
            line => shlex::split(&self.of(line)),
        }
    }

    /// The placeholder for a variable that has this value on a service, as it has from an `env_file`.
    pub(super) fn of_service(&mut self, service: &str, name: &str, value: &str) -> String {
        let known = self.referred.get(name).or_else(|| self.environment.get(name));
        if value.is_empty() || is_variable(name) && known.is_none_or(|known| known == value) {
            return self.refer(name, value);
        }
        self.refer(&variable(&format!("{service}_{name}")), value)
    }

    /// The placeholder for the content of a file.
    pub(super) fn of_file(&mut self, secret: &str, file: &str) -> String {
        let name = variable(secret);
        let entry = format!("{name}={file}");
        if !self.files.contains(&entry) {
            self.files.push(entry);
        }
        format!("{{{{env.{name}}}}}")
    }

    /// The line of `env_from`, if the scenario needs one.
    pub(super) fn env_from(&self) -> Option<String> {
        let is_needed = |entry: &&String| entry.contains('=') || !self.referred.is_empty();
        let files = Vec::from_iter(self.files.iter().filter(is_needed));
        (!files.is_empty()).then(|| format!("env_from = {}\n", list(files)))
    }

    /// Names the variables for which a run would not find the value that Compose has.
    pub(super) fn step(&self) -> Option<String> {
        let of_run = Environment(self.files.iter().map(|entry| entry.as_str().into()).collect());
        let differ =
            self.referred.iter().filter(|(name, value)| of_run.get(name).is_none_or(|it| it != ***value));
        let names = Vec::from_iter(differ.map(|(name, _)| name));
        (!names.is_empty()).then(|| {
            format!(
                "Set {} in the environment or in `.env`, with quotes around a value that has spaces.\n\
                 If services have different values for one variable, its name begins with that of the service.",
                listed(names)
            )
        })
    }

    fn refer(&mut self, name: &str, value: &str) -> String {
        if value.is_empty() {
            return String::new();
        }
        self.referred.insert(name.to_owned(), value.to_owned());
        format!("{{{{env.{name}}}}}")
    }

    fn interpolate(&mut self, mut text: &str) -> String {
        let mut done = String::new();
        while let Some((before, rest)) = text.split_once('$') {
            done += &without_placeholders(before);
            let (expression, after) = match rest.strip_prefix('{') {
                Some(inner) => closed(inner),
                None => rest.split_at(name_length(rest)),
            };
            if expression.is_empty() {
                done.push('$');
                text = rest.strip_prefix('$').unwrap_or(rest);
            } else {
                done += &self.expand(expression);
                text = after;
            }
        }
        done + &without_placeholders(text)
    }

    /// What stands between the braces of `${…}`.
    fn expand(&mut self, expression: &str) -> String {
        let (name, rest) = expression.split_at(name_length(expression));
        let value = self.environment.get(name).filter(|value| !(rest.starts_with(':') && value.is_empty()));
        let (operator, operand) = rest.trim_start_matches(':').split_at_checked(1).unwrap_or(("", ""));
        match (operator, value) {
            // A value that equals the default stands in the file anyway.
            ("-", Some(value)) if value == operand => value.clone(),
            ("-", None) | ("+", Some(_)) => self.interpolate(operand),
            (_, Some(value)) => self.refer(name, value),
            (_, None) => String::new(),
        }
    }
}

/// A text that a scenario takes as it is.
pub(super) fn literal(text: &str) -> String {
    without_matrix(&without_placeholders(text))
}

fn without_placeholders(text: &str) -> String {
    let parts = text.split_inclusive(|it| it != '{');
    // Each part is a row of braces, and one other character.
    parts.map(|part| part.replacen('{', "{{brace}}", part.matches('{').count().saturating_sub(1))).collect()
}

fn without_matrix(text: &str) -> String {
    text.replace("${", "{{dollar}}{")
}

/// Splits a text at the brace that closes an expression. A default may have expressions too.
fn closed(text: &str) -> (&str, &str) {
    let mut depth = 1;
    let end = text.find(|char| {
        match char {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        depth == 0
    });
    end.map_or((text, ""), |end| (&text[..end], &text[end + 1..]))
}

fn name_length(text: &str) -> usize {
    if text.starts_with(|first: char| first.is_ascii_digit()) {
        return 0;
    }
    text.find(|it: char| !it.is_ascii_alphanumeric() && it != '_').unwrap_or(text.len())
}

fn is_variable(name: &str) -> bool {
    name_length(name) == name.len()
}

/// A name that a shell accepts.
fn variable(name: &str) -> String {
    name.to_ascii_uppercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_from_outside_the_file_becomes_a_placeholder_and_all_else_stays() {
        let pairs = [("SECRET", "hunter2"), ("EMPTY", ""), ("USUAL", "shop")];
        let environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        for (written, wanted) in [
            ("u:${SECRET}@$SECRET/", "u:{{env.SECRET}}@{{env.SECRET}}/"),
            ("${SECRET:-x} ${SECRET:?set it} ${SECRET:+on}", "{{env.SECRET}} {{env.SECRET}} on"),
            ("${UNSET:-a b}${UNSET}${UNSET+on}", "a b"),
            ("${EMPTY:-a}${EMPTY-b}", "a"),
            ("${UNSET:-${SECRET}}!", "{{env.SECRET}}!"),
            ("${USUAL:-shop}", "shop"),
            ("$$HOME $${HOME} $1 $", "$HOME {{dollar}}{HOME} $1 $"),
            ("{a} {{name}} {{{", "{a} {{brace}}{name}} {{brace}}{{brace}}{"),
            ("$$${SECRET}", "{{dollar}}{{env.SECRET}}"),
        ] {
            assert_eq!(Texts::new(&environment, Vec::new()).of(&written.into()), wanted, "{written}");
        }
    }

    #[test]
    fn two_values_of_one_name_get_two_variables() {
        let environment = BTreeMap::new();
        let mut texts = Texts::new(&environment, Vec::new());
        let placeholders =
            [("a", "1"), ("b", "1"), ("my-c", "2")].map(|(on, value)| texts.of_service(on, "KEY", value));
        assert_eq!(placeholders, ["{{env.KEY}}", "{{env.KEY}}", "{{env.MY_C_KEY}}"]);
    }
}
