//! The client that [`Behaviours::add_client`] adds: it draws operations, has the user's code perform them, and records both ends.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use regatta::actor::{AckError, SpawnOptions};
use regatta::cluster::SpawnError;
use regatta::{CallError, Context, ExitReason, ParseIdError, SendError, Server, ServerRef};
use regatta_linear::Property;
use regatta_scenario::random::Random;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::time::{Instant, timeout};

use super::behaviours::Behaviours;
use super::client_state::ClientState;
use super::inbox::Inbox;
use super::setup::Setup;
use crate::history::{ClientEvent, Digest, Linearizability, OPERATIONS_OF};

/// The longest `timeout_ms`: longer than any run, and short enough to be added to the time.
const TIMEOUT_MS_MAX: u64 = 1 << 40;

/// What performs one operation of a [client](Behaviours::add_client).
#[derive(Debug)]
#[non_exhaustive]
pub struct Client {
    /// A process for this operation alone, on the client's node. Late replies to earlier operations do not reach it.
    pub context: Context,
    /// The client's label, arguments and node.
    pub setup: Setup,
    /// A number that no other operation of the run has, for requests that are sent more than once.
    pub id: u64,
    /// What this client keeps between its operations, such as a connection.
    pub state: ClientState,
}

/// Why an operation has no answer. `?` converts the errors of the runtime and of sockets, by whether they say that it may have happened.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Failure {
    /// It has had no effect, and never will. After retries, this must be true of every attempt.
    #[error("{0}")]
    NoEffect(String),
    /// It may have taken effect, or may still do so.
    #[error("{0}")]
    Unknown(String),
}

impl Behaviours {
    /// Checks that a service is linearizable. Adds the behaviour `name`, a client, and the checker `name` of its operations.
    ///
    /// The client draws an operation with `generate`, waits for `perform`, and starts again. The checker looks for an order of
    /// all clients' operations in which `model` gives the same answers. In place of a model, you can pass another
    /// [`Property`], such as a set or the isolation of transactions.
    ///
    /// ```
    /// # use regatta::{Context, ExitReason, Next, ReplyTo, Server};
    /// # struct Office(u64);
    /// # impl Server for Office {
    /// #     type Args = ();
    /// #     type Call = u64;
    /// #     type Reply = u64;
    /// #     type Cast = ();
    /// #     async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> { Ok(Self(0)) }
    /// #     async fn call(&mut self, tickets: u64, customer: ReplyTo<Self>, _: &mut Context) -> Next {
    /// #         self.0 += tickets;
    /// #         customer.reply(self.0);
    /// #         Next::Continue
    /// #     }
    /// # }
    /// use regatta_harness::behaviour::Behaviours;
    /// use regatta_harness::linear;
    ///
    /// let model = linear::from_fn(0, |sold: &mut u64, tickets: &u64| {
    ///     *sold += tickets;
    ///     *sold
    /// });
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add_server::<Office>("office", |_| ());
    /// behaviours.add_client(
    ///     "buyer",
    ///     model,
    ///     |random| 1 + random.below(3),
    ///     async |client, tickets| client.call::<Office>(tickets).await,
    /// );
    /// ```
    ///
    /// The client waits about `args.every_ms` (50) before each operation, and at most `args.timeout_ms` (2000) for it. It stops
    /// after `args.count` (no limit). An operation that times out, or whose client crashes, may have taken effect.
    ///
    /// A violation fails the run, and so does a panic in `generate` or `perform`. The run is invalid if no operation was
    /// answered, or if the search reaches its bound. Inputs and outputs are recorded as JSON, and must survive that.
    pub fn add_client<M, F>(
        &mut self,
        name: impl Into<String>,
        model: M,
        generate: impl Fn(&mut Random) -> M::Input + Send + Sync + 'static,
        perform: impl Fn(Client, M::Input) -> F + Send + Sync + 'static,
    ) where
        M: Property + Send + Sync + 'static,
        M::Input: Serialize + DeserializeOwned + Send,
        M::Output: Serialize + DeserializeOwned,
        F: Future<Output = Result<M::Output, Failure>> + Send + 'static,
    {
        let name = name.into();
        let kind = format!("{OPERATIONS_OF}{name}");
        self.add_linearizability(&name, <dyn Linearizability>::of_clients(model, kind.clone()));

        let workload = Arc::new(Workload { kind, generate, perform });
        self.add(name, move |inbox, setup| workload.clone().run(inbox, setup));
    }

    /// Adds a client without a model, for a service that only [audits](Self::add_audit) and macros judge.
    ///
    /// It has the arguments of any [client](Self::add_client), stops before the audits, and counts for `answers-again`. Each
    /// operation gets random numbers of its own.
    ///
    /// ```
    /// use regatta_harness::behaviour::Behaviours;
    /// use regatta_harness::http::Request;
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add_workload("visitor", async |client, mut random| {
    ///     let request = Request::new("POST", format_args!("/pages/{}/visits", random.below(10)));
    ///     request.send(client.setup.host().port(8080)).await.map(drop)
    /// });
    /// ```
    pub fn add_workload<F>(
        &mut self,
        name: impl Into<String>,
        perform: impl Fn(Client, Random) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let any_order = regatta_linear::from_fn((), |(), _seed: &u64| ());
        self.add_client(name, any_order, Random::next_u64, move |client, seed| {
            perform(client, Random::new(seed))
        });
    }
}

impl Client {
    /// The server that the argument `to` names: a label, a local name with its node as in `office@n2`, or a global name.
    ///
    /// # Errors
    /// There is no such argument, or it is not a name.
    pub fn server<S: Server>(&self) -> Result<ServerRef<S>, Failure> {
        let to = self
            .setup
            .text("to")
            .ok_or_else(|| Failure::NoEffect("the client has no argument `to`".to_owned()))?;
        Ok(self.setup.server(to)?)
    }

    /// Calls that [server](Self::server) once.
    ///
    /// # Errors
    /// There is no reply.
    pub async fn call<S: Server>(&self, request: S::Call) -> Result<S::Reply, Failure> {
        Ok(self.context.call_timeout(&self.server::<S>()?, request, patience(&self.setup)).await?)
    }
}

/// The user's code, and the kind of the events that are recorded for it.
struct Workload<G, P> {
    kind: String,
    generate: G,
    perform: P,
}

impl<G: Send + Sync + 'static, P: Send + Sync + 'static> Workload<G, P> {
    async fn run<I, O, F>(self: Arc<Self>, mut inbox: Inbox, setup: Setup)
    where
        G: Fn(&mut Random) -> I,
        P: Fn(Client, I) -> F,
        F: Future<Output = Result<O, Failure>> + Send + 'static,
        I: Serialize + Send + 'static,
        O: Serialize + 'static,
    {
        let state = ClientState::new();
        // A client that is restarted with its node does not repeat itself.
        let mut random =
            Random::apart(setup.seed, &format!("client {} {}", setup.label, setup.starts_before));
        let every = setup.every(50);
        for _ in 0..setup.number("count", u64::MAX) {
            if !inbox.ignore_until(Instant::now() + every.mul_f64(0.5 + random.share())).await {
                return;
            }
            if setup.shared.is_at_rest.load(Relaxed) {
                break;
            }

            let options =
                SpawnOptions { label: Some(format!("{}/operation", setup.label)), ..SpawnOptions::default() };
            let draws = Random::new(random.next_u64());
            let operation = |context| self.clone().operate(context, setup.clone(), state.share(), draws);
            let process = inbox.context.runtime().spawn_with(options, operation);
            if let ExitReason::Panic(message) = process.join().await {
                setup.record(&self.kind, &ClientEvent::<(), ()>::Panicked(message.to_string()));
                break;
            }
        }
        while inbox.next().await.is_some() {}
    }

    async fn operate<I, O, F>(
        self: Arc<Self>,
        context: Context,
        setup: Setup,
        state: ClientState,
        mut random: Random,
    ) where
        G: Fn(&mut Random) -> I,
        P: Fn(Client, I) -> F,
        F: Future<Output = Result<O, Failure>>,
        I: Serialize,
        O: Serialize,
    {
        let mut digest = Digest::default();
        digest.mix(context.pid().incarnation().raw());
        digest.mix(context.pid().serial());
        let id = digest.0;

        let input = (self.generate)(&mut random);
        setup.record(&self.kind, &ClientEvent::<_, ()>::Invoked(id, &input));
        let performed = (self.perform)(Client { context, setup: setup.clone(), id, state }, input);

        let end: ClientEvent<(), O> = match timeout(patience(&setup), performed).await {
            Ok(Ok(output)) => ClientEvent::Answered(id, output),
            Ok(Err(Failure::NoEffect(reason))) => ClientEvent::Failed(id, reason),
            Ok(Err(Failure::Unknown(reason))) => ClientEvent::GivenUp(id, reason),
            Err(_) => ClientEvent::GivenUp(id, "no answer in time".to_owned()),
        };
        setup.record(&self.kind, &end);
    }
}

/// How long a client waits for an operation.
fn patience(setup: &Setup) -> Duration {
    Duration::from_millis(setup.number("timeout_ms", 2_000).min(TIMEOUT_MS_MAX))
}

impl Failure {
    /// The failure for an error of your own, by whether the operation may have happened.
    #[must_use]
    pub fn new(may_have_happened: bool, error: &dyn std::error::Error) -> Self {
        if may_have_happened { Self::Unknown(error.to_string()) } else { Self::NoEffect(error.to_string()) }
    }
}

impl From<io::Error> for Failure {
    /// Only the errors of a connection that was never made say that there was no effect.
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{AddrNotAvailable, ConnectionRefused};
        Self::new(!matches!(error.kind(), ConnectionRefused | AddrNotAvailable), &error)
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self::new(error.may_have_happened(), &error)
    }
}

impl From<AckError> for Failure {
    fn from(error: AckError) -> Self {
        Self::new(error.may_have_happened(), &error)
    }
}

impl From<SpawnError> for Failure {
    fn from(error: SpawnError) -> Self {
        Self::new(error.may_have_happened(), &error)
    }
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        Self::NoEffect(error.to_string())
    }
}

impl From<ParseIdError> for Failure {
    fn from(error: ParseIdError) -> Self {
        Self::NoEffect(error.to_string())
    }
}
