//! Plain HTTP requests to the nodes of a scenario.

use std::sync::Arc;

use futures_util::FutureExt;
use parking_lot::Mutex;
use regatta_os::allocation::{uncounted, uncounted_future};
use regatta_scenario::document::Hindrances;
use regatta_scenario::model::{HttpRequests, KEY_PLACEHOLDER, Load, NUMBER_PLACEHOLDER, RequestClient};
use tokio::sync::Semaphore;

use crate::behaviour::{Failure, LoadRequest, MakeRequest, Setup};
use crate::http::{Pool, Request};
use crate::load::error::LoadError;

/// Of a load that sends at given times. With both ends in one process, that is half of the usual limit on open files.
const CONNECTIONS_DEFAULT: u64 = 256;

pub(super) fn client(
    load: &Load,
    given: &HttpRequests,
    setup: &Setup,
    hindrances: Arc<Mutex<Hindrances>>,
) -> Result<MakeRequest, LoadError> {
    let variable = |name: &String| {
        let value = std::env::var(name).map_err(|_| LoadError::Variable(name.clone()))?;
        Ok(Variable { placeholder: ["{{env.", name, "}}"].concat(), value })
    };
    let connections = connections(load);
    let hosts = setup.shared.hosts().iter().filter(|host| given.to.contains(&host.name));
    let client = Arc::new(Client {
        given: given.clone(),
        variables: given.variables.iter().map(variable).collect::<Result<_, LoadError>>()?,
        pool: Pool::new(hosts.map(|host| host.port(given.port))),
        in_use: Semaphore::new(connections.map_or(Semaphore::MAX_PERMITS, |most| most as usize)),
        hindrances,
    });
    Ok(Box::new(move |request| uncounted(|| uncounted_future(client.clone().send(request)).boxed())))
}

/// The most requests that the HTTP client of a load has under way, if it has such a limit.
pub(in crate::load) fn connections(load: &Load) -> Option<u64> {
    let RequestClient::Http(given) = &load.round.requests()?.client else { return None };
    // A closed load bounds its connections itself.
    given.connections.or(load.model.is_open().then_some(CONNECTIONS_DEFAULT))
}

/// An environment variable of the node that sends.
struct Variable {
    placeholder: String,
    value: String,
}

struct Client {
    given: HttpRequests,
    variables: Vec<Variable>,
    pool: Pool,
    /// A permit for each connection that may carry a request.
    in_use: Semaphore,
    hindrances: Arc<Mutex<Hindrances>>,
}

impl Client {
    async fn send(self: Arc<Self>, request: LoadRequest) -> Result<(), String> {
        // A limit that the file sets is a part of the load that it describes.
        if self.in_use.available_permits() == 0 && self.given.connections.is_none() {
            let kind = format!(
                "a request waited for one of {CONNECTIONS_DEFAULT} connections; raise `http.connections`"
            );
            self.hindrances.lock().add(&kind);
        }
        let _permit = self.in_use.acquire().await;
        let request = self.fill_in(request);
        // The usual error would quote a text with the values, which may be secrets.
        if !self.variables.is_empty() && !request.is_allowed() {
            let names = self.given.variables.join("`, `");
            return Err(format!(
                "the request is not sent with the value of `{names}`; look for a line break"
            ));
        }
        let status = match self.pool.send_for_status(&request).await {
            Ok(status) => status,
            Err(Failure::NoEffect(kind) | Failure::Unknown(kind)) => return Err(kind),
        };

        let is_answer = match &self.given.statuses[..] {
            [] => (200..300).contains(&status),
            statuses => statuses.contains(&status),
        };
        if is_answer { Ok(()) } else { Err(format!("status {status}")) }
    }

    fn fill_in(&self, LoadRequest { number, key }: LoadRequest) -> Request {
        let HttpRequests { method, path, headers, body, .. } = &self.given;
        let (key, number) = (key.to_string(), number.to_string());
        let fill = |text: &str| {
            let text = text.replace(KEY_PLACEHOLDER, &key).replace(NUMBER_PLACEHOLDER, &number);
            self.variables
                .iter()
                .fold(text, |text, variable| text.replace(&variable.placeholder, &variable.value))
        };

        let mut request = Request::new(method, fill(path)).body(fill(body));
        for (name, value) in headers {
            request = request.header(name, fill(value));
        }
        let has_type = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("Content-Type"));
        if body.is_empty() || has_type { request } else { request.header("Content-Type", "application/json") }
    }
}
