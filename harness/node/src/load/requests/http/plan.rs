//! What lasts for the whole of an HTTP load on one node, from slice to slice: its requests, its users and its rows.
//!
//! The sequence, the user and the row of an operation follow from its number, so they do not depend on any timing.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use regatta_scenario::condition::value::{self, Value};
use regatta_scenario::condition::{CheckCoverage, Needs, ResponseVariable};
use regatta_scenario::document::RequestTimes;
use regatta_scenario::model::{Environment, HttpRequest, HttpRequests, Users, ValueSource};
use regatta_scenario::random::Random;
use regatta_text::{files, name_text};

use super::cookies::Jar;
use super::rows::Columns;
use super::template::{self, Template};
use super::totals::{RequestTotal, RequestTotals};
use super::{inspect, json, rows};
use crate::load::error::InputError;

pub(in crate::load) struct Plan {
    pub(super) login: Vec<Arc<Planned>>,
    /// The times of the logins before the load, which belong to no trial.
    pub(in crate::load) login_times: Mutex<RequestTimes>,
    pub(super) users: Vec<User>,
    pub(super) environment: Value,
    sequences: Vec<Vec<Arc<Planned>>>,
    /// For each sequence, the sum of the weights up to and including its own.
    weights_up_to: Vec<u64>,
    rows: Vec<Value>,
    seed: u64,
}

/// One request of the file.
pub(super) struct Planned {
    pub(super) given: HttpRequest,
    pub(super) template: Template,
    pub(super) variables: Vec<ResponseVariable>,
    pub(super) of_body: Needs,
    /// How many of its latest inspections have been slow.
    pub(super) slow_checks: AtomicU64,
    pub(super) total: Mutex<RequestTotal>,
    pub(super) coverage: Mutex<CheckCoverage>,
}

pub(super) struct User {
    pub(super) index: u64,
    pub(super) values: Value,
    /// `None` until a login has succeeded. The lock is held during a login, so the user's other operations wait.
    pub(super) session: tokio::sync::Mutex<Option<Arc<Session>>>,
}

/// What a login leaves for the user's operations.
pub(super) struct Session {
    pub(super) kept: Value,
    pub(super) cookies: Jar,
}

/// What an operation sends.
pub(super) struct Draw<'a> {
    pub(super) requests: &'a [Arc<Planned>],
    pub(super) user: &'a User,
    pub(super) row: &'a Value,
}

impl Plan {
    /// Reads the environment and the files. Afterwards, each placeholder has a value.
    pub(in crate::load) fn new(
        id: &str,
        given: &HttpRequests,
        environment: &Environment,
    ) -> Result<Self, InputError> {
        let variable = |name| match environment.get(name).and_then(|it| it.into_string().ok()) {
            Some(text) => Ok((name, json::untyped(&text))),
            None => Err(InputError::Variable(str::to_owned(name))),
        };
        let variables: Vec<_> =
            given.names_in(ValueSource::Environment).into_iter().map(variable).collect::<Result<_, _>>()?;

        let read = |path: &Path, source| {
            let rows = rows::read(&files::project().join(path), &columns(given, source));
            rows.map_err(|why| InputError::File { path: name_text(path), why })
        };
        let users = match &given.users {
            Users::File(path) => read(path, ValueSource::User)?,
            Users::Count(count) => {
                (0..*count).map(|it| value::record([("number", value::number(it))])).collect()
            }
        };
        let rows = given.data.as_ref().map(|path| read(path, ValueSource::Row)).transpose()?;

        let weights_up_to = given.sequences.iter().scan(0, |sum, sequence| {
            *sum += sequence.weight;
            Some(*sum)
        });
        Ok(Self {
            login: given.login.iter().map(Planned::new).collect(),
            login_times: Mutex::default(),
            users: (0..)
                .zip(users)
                .map(|(index, values)| User { index, values, session: None.into() })
                .collect(),
            environment: value::map(variables.into_iter()),
            sequences: given
                .sequences
                .iter()
                .map(|it| it.requests.iter().map(Planned::new).collect())
                .collect(),
            weights_up_to: weights_up_to.collect(),
            rows: rows.unwrap_or_else(|| vec![Value::Null]),
            // Keys are drawn with the seed 1.
            seed: Random::apart(2, id).next_u64(),
        })
    }

    /// Users are drawn instead of taking turns, so that a user's operations sometimes overlap. That is when updates get lost.
    pub(super) fn draw(&self, number: u64) -> Draw<'_> {
        let mut random = Random::new(self.seed ^ number);
        let weight = random.below(*self.weights_up_to.last().expect("a load has a sequence"));
        Draw {
            requests: &self.sequences[self.weights_up_to.partition_point(|up_to| *up_to <= weight)],
            user: &self.users[random.below(self.users.len() as u64) as usize],
            row: &self.rows[(number % self.rows.len() as u64) as usize],
        }
    }

    /// For each sequence whose last request was ever accepted, the first of these numbers that draws it.
    pub(in crate::load) fn numbers_of_served(&self, first: u64, step: u64) -> Vec<u64> {
        let served =
            self.sequences.iter().filter(|it| it.last().is_some_and(|last| last.total.lock().accepted > 0));
        let numbers = || (0..).map(|count| first + count * step);
        served
            .filter_map(|sequence| {
                numbers().find(|number| std::ptr::eq(self.draw(*number).requests, &sequence[..]))
            })
            .collect()
    }

    pub(in crate::load) fn totals(&self) -> RequestTotals {
        let mut totals = RequestTotals::new();
        for request in self.login.iter().chain(self.sequences.iter().flatten()) {
            let name = request.given.name.as_deref().unwrap_or_default();
            let vacuity =
                request.given.check.as_ref().and_then(|check| request.coverage.lock().vacuity(check));
            totals
                .entry(name.to_owned())
                .or_default()
                .add(RequestTotal { vacuity, ..request.total.lock().clone() });
        }
        totals
    }
}

impl Planned {
    fn new(given: &HttpRequest) -> Arc<Self> {
        Arc::new(Self {
            given: given.clone(),
            template: Template::new(given),
            coverage: Mutex::default(),
            variables: inspect::variables(given),
            of_body: Needs::of(ResponseVariable::Body.name(), given.expressions()),
            slow_checks: AtomicU64::new(0),
            total: Mutex::default(),
        })
    }

    pub(super) fn reads_body(&self) -> bool {
        self.variables.iter().any(|it| matches!(it, ResponseVariable::Body | ResponseVariable::Text))
    }
}

fn columns(given: &HttpRequests, source: ValueSource) -> Columns<'_> {
    let segments = given.requests().flat_map(|request| template::segments(&request.path));
    Columns {
        sent: given.names_in(source),
        segments: segments.filter_map(|piece| piece.name_in(source)).collect(),
        read: Needs::of(source.name(), given.requests().flat_map(HttpRequest::expressions)),
    }
}
