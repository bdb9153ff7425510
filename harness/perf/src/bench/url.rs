//! Measures a running server without a file of the user's. The options become scenario files, which are stored with the result,
//! but without what may be a credential.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use regatta_scenario::model::Url;
use regatta_suite::Suite;
use regatta_text::units::{duration_at_most, written};
use toml::{Table, Value, toml};

use super::measure::{Measurement, Plan, measure_named};
use crate::credentials;
use crate::error::Error;

/// What to send to a URL.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "With a URL")]
pub struct UrlLoad {
    /// Measure the latency at N requests a second [default: 10].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: Option<u32>,
    /// Measure for so long in each round [default: 5s].
    #[arg(long, value_name = "TIME", value_parser = |text: &str| duration_at_most(text, DURATION_MAX))]
    duration: Option<Duration>,
    /// Also measure the highest throughput. This sends as fast as the server answers.
    #[arg(long)]
    saturation: bool,
    /// Have at most N requests under way [default: 64].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=60_000))]
    connections: Option<u32>,
    /// The method [default: GET, or POST with --body].
    #[arg(long, value_name = "METHOD")]
    method: Option<String>,
    /// Add a header.
    #[arg(long, value_name = "NAME: VALUE")]
    header: Vec<String>,
    /// The body, which is JSON unless a header says otherwise.
    #[arg(long, value_name = "TEXT")]
    body: Option<String>,
    /// The statuses that count as an answer [default: 200 to 299].
    #[arg(long, value_name = "CODES", value_delimiter = ',')]
    status: Vec<u32>,
    /// What must hold for each answer, such as "body.items.size() > 0".
    #[arg(long, value_name = "CONDITION")]
    check: Option<String>,
    /// Trust only the authorities in this PEM file, instead of those of the system.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
}

impl UrlLoad {
    /// The URL that a plan has in the place of its paths, if it has a URL.
    ///
    /// # Errors
    /// The URL is not the only path, or these options are given without a URL.
    pub fn url<'a>(&self, plan: &'a Plan) -> Result<Option<&'a str>, Error> {
        match plan.paths.iter().filter_map(|path| path.to_str()).find(|path| path.contains("://")) {
            Some(_) if plan.paths.len() > 1 => {
                Err("give either one URL, or scenario files".to_owned().into())
            }
            None if *self != Self::default() => {
                Err("options such as --rate need a URL that begins with http:// or https://"
                    .to_owned()
                    .into())
            }
            url => Ok(url),
        }
    }

    /// Like [`measure`](super::measure()), for the server at `url`.
    ///
    /// The scenario files are written to `folder`, which must last until the result is stored, and which no other user may read.
    ///
    /// # Errors
    /// The URL or an option is wrong, or the program cannot be started.
    pub fn measure(
        &self,
        url: &str,
        folder: &Path,
        suite: &Suite,
        plan: &Plan,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Measurement, Error> {
        let Url { host, port, .. } = url.parse::<Url>().map_err(|error| error.to_string())?;

        let mut paths = Vec::new();
        for (name, text) in self.scenarios(url)? {
            if let Err(mistakes) = regatta_scenario::load_str(&name, &text, &suite.info.vocabulary) {
                return Err(format!(
                    "the options make no valid load, so nothing was sent\n{}",
                    mistakes.render(false)
                )
                .into());
            }
            std::fs::write(folder.join(&name), text)?;
            paths.push(folder.join(name));
        }

        // The name becomes a path, in which some systems allow no colon.
        let server = format!("{host}:{port}").replace(':', "-");
        let name = |file: &Path| format!("{server}/{}", file.file_stem().unwrap_or_default().display());
        // The folder of a round that fails has a copy of its file.
        let reports = format!("--report={}", folder.join("runs").display());
        let mut measurement =
            measure_named(suite, &Plan { paths, ..plan.clone() }, &name, &[&reports], progress)?;

        // A round that fails its check quotes it.
        if let Some(check) = &self.check {
            for failure in &mut measurement.benchmark.failures {
                *failure = failure.replace(check.trim(), &credentials::condition(check.trim()));
            }
        }
        for (name, text) in self.without_credentials().scenarios(&credentials::url(url))? {
            std::fs::write(folder.join(name), text)?;
        }
        Ok(measurement)
    }

    fn without_credentials(&self) -> Self {
        Self {
            header: self.header.iter().map(|text| credentials::header(text)).collect(),
            body: self.body.as_deref().map(credentials::value),
            check: self.check.as_deref().map(credentials::condition),
            ..self.clone()
        }
    }

    /// The name and the text of each file.
    fn scenarios(&self, url: &str) -> Result<Vec<(String, String)>, Error> {
        // In one file, a generator that is late for the latency would also take the figures of the saturation away.
        let mut files = Vec::new();
        for (id, mut load) in self.loads() {
            load.insert("http".to_owned(), self.http(url)?.into());
            files.push((format!("{id}.toml"), self.scenario(id, load).to_string()));
        }
        Ok(files)
    }

    /// The id of each load, with the keys that pace it.
    fn loads(&self) -> Vec<(&'static str, Table)> {
        let duration = self.duration.unwrap_or(DURATION_DEFAULT);
        let latency = toml! {
            model = "open"
            rate = (self.rate.unwrap_or(RATE_DEFAULT))
            arrivals = "constant"
            warmup = (written(warmup(duration)))
            duration = (written(duration))
        };

        let most = self.connections.unwrap_or(CONNECTIONS_DEFAULT);
        let in_flight: Vec<u32> =
            (0..).map(|power| 1 << power).take_while(|it| *it < most).chain([most]).collect();
        let step = duration / STEPS_IN_DURATION;
        let saturation = toml! {
            model = "search"
            in_flight = (in_flight)
            warmup = (written(warmup(step)))
            duration = (written(step))
        };
        [("latency", latency)]
            .into_iter()
            .chain(self.saturation.then_some(("saturation", saturation)))
            .collect()
    }

    fn scenario(&self, id: &str, mut load: Table) -> Table {
        load.insert("id".to_owned(), id.into());
        load.insert("from".to_owned(), "generator".into());
        let timeout = self.duration.unwrap_or(DURATION_DEFAULT) * STEPS_IN_DURATION + TIME_FOR_TIMEOUTS;
        toml! {
            about = "Measures a running server."
            worlds = ["inproc", "process"]
            timeout = (written(timeout))
            node = [{ name = "generator", cluster = false }]
            step = [{ load = (id) }]
            load = [(load)]
        }
    }

    fn http(&self, url: &str) -> Result<Table, Error> {
        let mut headers = Table::new();
        for header in &self.header {
            let (name, value) =
                header.split_once(':').ok_or_else(|| "write --header as 'NAME: VALUE'".to_owned())?;
            if headers.insert(name.to_owned(), value.trim().into()).is_some() {
                return Err(format!("the header `{name}` is given twice; join its values").into());
            }
        }
        // Firewalls for web applications refuse a request without this header.
        if !headers.keys().any(|name| name.eq_ignore_ascii_case("User-Agent")) {
            headers.insert("User-Agent".to_owned(), "regatta".into());
        }
        // curl reads such a file. Its name would be a body that the user has not meant.
        if self.body.as_ref().is_some_and(|body| body.starts_with('@')) {
            return Err("--body does not read `@FILE`; write --body \"$(cat FILE)\"".to_owned().into());
        }

        // In a file, the path would count from the project.
        let ca = self.ca.as_ref().map(std::path::absolute).transpose()?;

        let keys: [(&str, Option<Value>); _] = [
            ("url", Some(url.into())),
            ("connections", Some(self.connections.unwrap_or(CONNECTIONS_DEFAULT).into())),
            ("method", self.method.as_deref().or(self.body.as_ref().map(|_| "POST")).map(Into::into)),
            ("headers", Some(headers.into())),
            ("body", self.body.as_deref().map(Into::into)),
            ("status", (!self.status.is_empty()).then(|| self.status.clone().into())),
            ("check", self.check.as_deref().map(Into::into)),
            ("ca", ca.map(|path| path.display().to_string().into())),
        ];
        Ok(keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect())
    }
}

/// The time in which connections open, before a measurement of this length.
fn warmup(duration: Duration) -> Duration {
    (duration / 5).min(Duration::from_secs(1))
}

/// With these, a URL that was given by mistake gets 60 requests in each round.
const RATE_DEFAULT: u32 = 10;
const DURATION_DEFAULT: Duration = Duration::from_secs(5);
/// Fewer than the 100 connections that PostgreSQL takes by default, behind a server that opens one for each client.
const CONNECTIONS_DEFAULT: u32 = 64;
/// A longer load belongs in a file.
const DURATION_MAX: Duration = Duration::from_secs(3_600);
/// Each number in flight gets this part of the duration: a second by default.
const STEPS_IN_DURATION: u32 = 5;
/// Each of up to 17 numbers in flight may wait 10 s for its last requests.
const TIME_FOR_TIMEOUTS: Duration = Duration::from_secs(200);
