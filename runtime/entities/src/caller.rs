//! The caller's side: finds the shard of a key, and tries again for as long as that is safe and there is time.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either};
use regatta::attach::OperateEntity;
use regatta::server::Codec;
use regatta::telemetry::{Relation, TARGET, TraceContext};
use regatta::{CallError, Runtime, SendError, ServerRef};
use tracing::field::Empty;
use tracing::{Instrument, info_span};

use crate::entity::{AnyReply, Durable};
use crate::error::{Cause, EntityError};
use crate::host::{ActiveEntity, HANDLING, Shard, cycles};
use crate::placement::{is_kind, shard_name};
use crate::protocol::{Answer, Ask, Attempt, RequestId, is_key};
use crate::routes::{Route, Routes};
use crate::time::{FOREVER, sleep};

/// All entities of type `E`, wherever they are: their [feed](Self::feed), their [states](Self::scan), the [tables](Self::tables) of
/// their projections, and [erasures](Self::erase). [`Client::kind`](crate::typed::Client::kind) returns it. Clones are cheap.
pub struct Entities<E> {
    router: Arc<Router>,
    pub(crate) timeout: Duration,
    entity: PhantomData<fn() -> E>,
}

impl<E: Durable> Entities<E> {
    pub(crate) fn new(runtime: &Runtime) -> Self {
        const { assert!(is_kind(E::KIND), "the KIND of an entity has 1 to 64 of a-z, 0-9, `-` and `_`") };
        let router = Router {
            kind: E::KIND,
            runtime: runtime.clone(),
            routes: Arc::new(Routes::new(runtime, E::KIND)),
            waiting_bytes: 0.into(),
        };
        Self { router: Arc::new(router), timeout: TIMEOUT, entity: PhantomData }
    }

    /// A copy whose operations take at most this long. The default is 10 s, which outlasts the loss of a node.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(FOREVER), ..self.clone() }
    }

    /// Encodes a call, with the id of its caller if it has one.
    pub(crate) fn prepare(
        &self,
        key: &str,
        id: Option<String>,
        request: &E::Requests,
    ) -> Result<Sending, EntityError> {
        let purpose = match id {
            Some(id) if !is_key(&id) => {
                return Err(EntityError { cause: Cause::BadId(id.len()), may_have_happened: false });
            }
            Some(id) => Purpose::Once(id),
            None => Purpose::Call,
        };
        Ok(Sending { purpose, ..self.router.prepare(key, request)? })
    }

    /// With a store, the call takes effect at most once, however often it is sent. Cancel safe.
    pub(crate) async fn send(&self, key: &str, sending: &mut Sending) -> Result<AnyReply<E>, EntityError> {
        let reply = self.router.send(key, sending, self.timeout).await?;
        Codec::Cbor
            .decode_lenient(&reply)
            .inspect_err(|error| self.runtime().note_refusal("reply", E::KIND, error))
            .map_err(|error| EntityError { cause: Cause::BadReply(error), may_have_happened: true })
    }

    /// Has an entity store its state in this version, or in a later one.
    pub(crate) async fn migrate(&self, key: &str, version: u32) -> Result<(), EntityError> {
        let mut sending = Sending { purpose: Purpose::Migrate(version), ..self.router.prepare(key, &())? };
        self.router.send(key, &mut sending, self.timeout).await.map(drop)
    }

    pub(crate) fn into_router(self) -> Arc<Router> {
        self.router
    }

    /// The router must be one of this kind.
    pub(crate) const fn with_router(router: Arc<Router>, timeout: Duration) -> Self {
        Self { router, timeout, entity: PhantomData }
    }

    pub(crate) fn runtime(&self) -> &Runtime {
        &self.router.runtime
    }

    pub(crate) fn routes(&self) -> &Arc<Routes> {
        &self.router.routes
    }
}

/// Makes the call of an operator, whose request was written as JSON. Returns the reply as it is. A dry run only reads the request.
pub(crate) fn call_with_json<E: Durable>(
    runtime: &Runtime,
    request: OperateEntity,
) -> BoxFuture<'static, Result<Vec<u8>, String>> {
    let router = Entities::<E>::new(runtime).router;
    Box::pin(async move {
        let call = Codec::decode_from_json::<E::Requests>(&request.cbor);
        let call = call.map_err(|error| format!("that is no request for a {}: {error}", E::KIND))?;
        let mut sending = router.prepare(&request.key, &call).map_err(|error| error.to_string())?;
        if request.dry_run {
            return Ok(Vec::new());
        }
        router.send(&request.key, &mut sending, OPERATOR_TIMEOUT).await.map_err(|error| error.to_string())
    })
}

impl<E> Clone for Entities<E> {
    fn clone(&self) -> Self {
        Self { router: self.router.clone(), timeout: self.timeout, entity: PhantomData }
    }
}

impl<E> fmt::Debug for Entities<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Entities").field(&self.router.kind).finish()
    }
}

/// What stays the same over the attempts of a call.
#[derive(Debug)]
pub(crate) struct Sending {
    id: RequestId,
    body: Vec<u8>,
    purpose: Purpose,
    may_have_happened: bool,
}

#[derive(Debug)]
enum Purpose {
    Call,
    /// With the caller's id.
    Once(String),
    /// With the version.
    Migrate(u32),
}

impl Purpose {
    fn ask(&self, key: String, attempt: Attempt) -> Ask {
        match self {
            Self::Call => Ask::Call { key, attempt },
            Self::Once(id) => Ask::Once { key, id: id.clone(), body: attempt.body },
            Self::Migrate(version) => Ask::Migrate { key, version: *version },
        }
    }
}

/// All of a caller that does not depend on the entity's type.
pub(crate) struct Router {
    kind: &'static str,
    runtime: Runtime,
    routes: Arc<Routes>,
    /// Those of the calls that wait for another attempt.
    waiting_bytes: AtomicUsize,
}

/// Why an attempt has no reply.
enum Setback {
    /// Another attempt may have one.
    Passing(Cause),
    Final(Cause),
}

impl Router {
    fn prepare(&self, key: &str, request: &impl serde::Serialize) -> Result<Sending, EntityError> {
        let refuse = |cause| EntityError { cause, may_have_happened: false };
        if !is_key(key) {
            return Err(refuse(Cause::BadKey(key.len())));
        }

        let body = Codec::Cbor.encode(request).map_err(|error| refuse(Cause::BadRequest(error)))?;
        let id = RequestId {
            stamp_us: 0,
            runtime: self.runtime.incarnation().raw(),
            number: self.runtime.new_reference().raw(),
        };
        Ok(Sending { id, body, purpose: Purpose::Call, may_have_happened: false })
    }

    fn send<'a>(
        &'a self,
        key: &'a str,
        sending: &'a mut Sending,
        timeout: Duration,
    ) -> impl Future<Output = Result<Vec<u8>, EntityError>> {
        match self.runtime.trace_context() {
            None => Either::Left(self.attempts(key, sending, timeout)),
            Some(parent) => Either::Right(Box::pin(self.traced_attempts(parent, key, sending, timeout))),
        }
    }

    /// All attempts of a call share one span.
    async fn traced_attempts(
        &self,
        parent: TraceContext,
        key: &str,
        sending: &mut Sending,
        timeout: Duration,
    ) -> Result<Vec<u8>, EntityError> {
        let span = info_span!(
            target: TARGET,
            "call",
            otel.name = format_args!("call {}", self.kind),
            otel.kind = "client",
            otel.status_code = Empty,
            "error.type" = Empty,
            regatta.key = key,
        );
        self.runtime.continue_trace(&span, &parent, Relation::Call);

        let result = self.attempts(key, sending, timeout).instrument(span.clone()).await;
        if let Err(error) = &result {
            span.record("otel.status_code", "error");
            span.record("error.type", error.cause.name());
        }
        result
    }

    async fn attempts(
        &self,
        key: &str,
        sending: &mut Sending,
        timeout: Duration,
    ) -> Result<Vec<u8>, EntityError> {
        let clock = self.runtime.clock();
        let deadline = clock.now() + timeout;
        let mut left = timeout;
        let mut pause = PAUSE_MIN;
        let mut store_error = None;

        let cause = loop {
            let cause = match self.attempt(key, sending, left).await {
                Ok(reply) => return Ok(reply),
                // A store that is silent takes the last attempt's time, too.
                Err(Setback::Final(late @ Cause::Call(CallError::Timeout))) => {
                    break store_error.unwrap_or(late);
                }
                Err(Setback::Final(cause)) => break cause,
                Err(Setback::Passing(cause)) => cause,
            };
            store_error = matches!(cause, Cause::Store(_)).then(|| cause.clone());

            let Some(_waiting) = Waiting::admit(&self.waiting_bytes, sending.body.len()) else {
                break Cause::Overloaded;
            };
            sleep(&self.runtime, pause.min(deadline.saturating_duration_since(clock.now()))).await;
            pause = PAUSE_MAX.min(2 * pause);

            // An attempt without the time for an answer would make the outcome unknown, and hide the cause.
            left = deadline.saturating_duration_since(clock.now());
            if left <= timeout / 20 {
                break cause;
            }
            self.routes.refresh();
        };
        Err(EntityError { cause, may_have_happened: sending.may_have_happened })
    }

    async fn attempt(&self, key: &str, sending: &mut Sending, timeout: Duration) -> Result<Vec<u8>, Setback> {
        // What a handler sends must not follow from a message that is never committed.
        if let Ok(Some(entity)) = HANDLING.try_with(ActiveEntity::if_unverified)
            && !Box::pin(entity.verify()).await
        {
            return Err(Setback::Final(Cause::NoOwner(shard_name(entity.term.host.kind, entity.term.shard))));
        }

        let Route { shard, owner, has_store } = self.routes.find(key).map_err(Setback::Passing)?;
        let name = || shard_name(self.kind, shard);

        // Set first, in case the future is dropped.
        let is_retry = std::mem::replace(&mut sending.may_have_happened, true);
        // While no attempt can have had an effect, the request may become a new one, which an entity remembers for longer.
        if !is_retry {
            sending.id.stamp_us = sending.id.stamp_us.max(self.runtime.clock().unix_us());
        }
        let attempt = Attempt { id: sending.id, is_retry, body: sending.body.clone() };
        let result = match cycles::Nesting::current(&self.runtime, self.kind, owner) {
            Some(nesting) if matches!(sending.purpose, Purpose::Call) => {
                Box::pin(nesting.call(key, attempt, timeout)).await
            }
            _ => {
                let shard = ServerRef::<Shard>::from_pid(owner);
                self.runtime.call_timeout(&shard, sending.purpose.ask(key.to_owned(), attempt), timeout).await
            }
        };

        let (may_have_happened, setback) = match result {
            Ok(Answer::Reply(reply)) => return Ok(reply),
            Ok(Answer::Moving) => (false, Setback::Passing(Cause::NoOwner(name()))),
            Ok(Answer::Overloaded) => (false, Setback::Passing(Cause::Overloaded)),
            Ok(Answer::Store(error)) => (false, Setback::Passing(Cause::Store(error))),
            Ok(Answer::Failed(reason)) => (false, Setback::Final(Cause::Failed(reason))),
            Ok(Answer::IdReused) => (false, Setback::Final(Cause::IdReused)),
            Ok(Answer::Cycle(path)) => (false, Setback::Final(Cause::Cycle(path))),
            Ok(Answer::Forgotten { .. }) if is_retry => (false, Setback::Final(Cause::Forgotten)),
            Ok(Answer::Forgotten { horizon_us }) => {
                sending.id.stamp_us = horizon_us.saturating_add(1);
                (false, Setback::Passing(Cause::Forgotten))
            }
            Err(error) => (error.may_have_happened(), after_error(error, has_store, name)),
        };
        sending.may_have_happened = is_retry || may_have_happened;
        Err(setback)
    }
}

fn after_error(error: CallError, has_store: bool, shard: impl Fn() -> String) -> Setback {
    match error {
        CallError::NotDelivered(
            SendError::NoProc | SendError::NoConnection | SendError::StaleIncarnation,
        ) => Setback::Passing(Cause::NoOwner(shard())),
        CallError::NotDelivered(SendError::MailboxFull | SendError::Busy) => {
            Setback::Passing(Cause::Overloaded)
        }
        CallError::NoReply | CallError::Down(_) | CallError::ConnectionLost if has_store => {
            Setback::Passing(Cause::Call(error))
        }
        error => Setback::Final(Cause::Call(error)),
    }
}

/// Counts a call as waiting until it is dropped.
struct Waiting<'a> {
    total: &'a AtomicUsize,
    bytes: usize,
}

impl<'a> Waiting<'a> {
    fn admit(total: &'a AtomicUsize, body_bytes: usize) -> Option<Self> {
        let waiting = Self { total, bytes: body_bytes + CALL_BYTES };
        (total.fetch_add(waiting.bytes, Ordering::Relaxed) < WAITING_BYTES_MAX).then_some(waiting)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// It outlasts the loss of a node.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);
/// Less than a node waits for its answer to an operator.
const OPERATOR_TIMEOUT: Duration = Duration::from_millis(3_500);
/// The pause between two attempts doubles from the first of these to the second.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(64);
const WAITING_BYTES_MAX: usize = 64 << 20;
/// About what a waiting call takes besides its request.
const CALL_BYTES: usize = 1_024;
