//! Writes the `ready` of a service: its health check, that of its image, or else its port.

use std::time::Duration;

use regatta_scenario::model::READY_WITHIN_DEFAULT;
use serde_json::Value;

use super::project::HealthCheck;
use super::service::{Translation, list};
use super::texts::literal;
use crate::source::toml_string;

/// The pauses of a health check matter: the image of PostgreSQL first starts a temporary server, which frequent checks would find.
/// Docker's default of 30 s would only lengthen each run.
const EVERY_MAX: Duration = Duration::from_secs(5);
/// Docker's default.
const RETRIES: u32 = 3;

impl Translation<'_, '_> {
    pub(super) fn ready(&mut self) -> Option<String> {
        if self.runs_once() {
            return None;
        }
        self.health_check().or_else(|| Some(format!("{{ port = {} }}", self.port()?)))
    }

    fn health_check(&mut self) -> Option<String> {
        let absent = HealthCheck::default();
        let check = Some(self.service.healthcheck.as_ref().unwrap_or(&absent)).filter(|it| !it.disable)?;
        let of_image = self.image.as_ref().and_then(|image| image.settings.healthcheck.as_ref());
        let test = match &self.written["healthcheck"]["test"] {
            Value::Null => of_image?.test.iter().map(|word| literal(word)).collect(),
            line @ Value::String(_) => vec!["CMD-SHELL".to_owned(), self.texts.of(line)],
            words => self.texts.words(words)?,
        };
        let command = match test.split_first()? {
            (kind, words) if kind == "CMD" => list(words),
            (kind, words) if kind == "CMD-SHELL" => list(["/bin/sh", "-c", &words.join(" ")]),
            _ => return None,
        };

        let interval = check.interval.as_deref().and_then(duration);
        let interval =
            interval.or(of_image.map(|it| Duration::from_nanos(it.interval))).filter(|it| !it.is_zero());
        let interval = interval.unwrap_or(READY_WITHIN_DEFAULT);
        let start = check.start_period.as_deref().and_then(duration).unwrap_or_default();
        let within = start + interval.saturating_mul(check.retries.unwrap_or(RETRIES));
        let within = if within > READY_WITHIN_DEFAULT {
            format!(", within = {}", written(within))
        } else {
            String::new()
        };
        Some(format!("{{ command = {command}, every = {}{within} }}", written(interval.min(EVERY_MAX))))
    }

    /// Services that share an image often do not all listen at the port that it exposes.
    fn port(&self) -> Option<u16> {
        let tag = self.project.image_of(self.name);
        let is_shared =
            self.project.services.keys().filter(|other| self.project.image_of(other) == tag).count() > 1;
        let is_awaited = self.project.services.values().any(|other| other.depends_on.contains_key(self.name));
        let exposed = self
            .image
            .as_ref()
            .filter(|_| is_awaited && !is_shared)
            .map(|it| Vec::from_iter(it.settings.ports()));
        let named = self.service.port().or_else(|| self.service.exposed_port());
        named.or_else(|| if let [only] = exposed?[..] { Some(only) } else { None })
    }
}

/// Reads a duration as Go writes it, such as `1m30s`.
pub(super) fn duration(text: &str) -> Option<Duration> {
    let text = text.replace("ms", "X");
    let parts = text.split_inclusive(char::is_alphabetic).map(|part| part.replace('X', "ms"));
    parts.map(|part| regatta_scenario::duration(&part).ok()).sum()
}

/// A duration as a value of TOML.
pub(super) fn written(time: Duration) -> String {
    let text = if time.subsec_nanos() == 0 {
        format!("{}s", time.as_secs())
    } else {
        format!("{}ms", time.as_millis().max(1))
    };
    toml_string(&text)
}
