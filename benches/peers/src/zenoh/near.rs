//! The near node: clients, callers and flooding senders.

use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use ::zenoh::bytes::ZBytes;
use ::zenoh::matching::MatchingStatus;
use ::zenoh::qos::CongestionControl;
use ::zenoh::query::{ConsolidationMode, Querier, Reply};
use ::zenoh::{Session, Wait};
use tokio::sync::mpsc::UnboundedReceiver;

use super::failed;
use super::session::{self, Settings};
use super::tuning::Class;
use crate::busy::{self, Batches, Body, Requests};
use crate::calls::{self, Put};
use crate::clients::{Client, Clients};
use crate::far_process::{Counts, FarProcess, RESPONSE_TIMEOUT, Request, Response};
use crate::trial::{Outcome, Trial};
use crate::workload::{Control, Failure, PAYLOAD_BYTES};

pub(super) struct Near {
    /// Never closed, because that can take seconds after a flood. The process ends with the trial.
    session: ManuallyDrop<Session>,
    far: FarProcess,
    class: Class,
}

impl Near {
    pub(super) fn connect(settings: &Settings, mut far: FarProcess, class: Class) -> Result<Self, Failure> {
        // The answer shows that the far node listens.
        far.request(&Request::Addresses)?;
        Ok(Self { session: ManuallyDrop::new(settings.connect()?), far, class })
    }

    /// Starts round trips between each client and an echo of its own.
    pub(super) fn start_clients(&mut self, clients: &Clients) -> Result<(), Failure> {
        let mut echoes = Vec::new();
        for (index, client) in (0_u32..).zip(clients.each()) {
            let echo = Arc::new(session::publisher(&self.session, format!("echo/{index}"), self.class)?);
            echoes.push(echo.clone());
            session::subscribe(&self.session, format!("client/{index}"), move |reply| {
                if client.answered()
                    && let Err(error) = echo.put(reply.payload().clone()).wait()
                {
                    client.fail(Failure::system("put", error));
                }
            })?;
        }

        self.request(Request::Echo(echoes.len() as u32))?;
        echoes.iter().try_for_each(|echo| until_matching(|| echo.matching_status().wait()))?;
        echoes.iter().try_for_each(|echo| echo.put(vec![7_u8; PAYLOAD_BYTES]).wait()).map_err(failed("put"))
    }

    /// Starts the queries of each client.
    pub(super) fn start_callers(&mut self, clients: &Clients) -> Result<(), Failure> {
        self.request(Request::ServeCalls)?;
        let builder =
            self.session.declare_querier(calls::SERVER).congestion_control(CongestionControl::Block);
        // Without consolidation, a reply need not wait for the end of its query.
        let builder = builder.consolidation(ConsolidationMode::None).express(self.class.express);
        let querier = Arc::new(builder.wait().map_err(failed("declare a querier"))?);

        until_matching(|| querier.matching_status().wait())?;
        clients.each().iter().for_each(|client| call(&querier, client));
        Ok(())
    }

    /// Measures small round trips beside a flood of `body`.
    pub(super) fn busy(&mut self, trial: &Trial, body: Body) -> Result<Outcome, Failure> {
        let requests = Arc::new(Requests::new(trial.warm_up + trial.window));
        let for_replies = requests.clone();
        session::subscribe(&self.session, "client/0".into(), move |reply| {
            for_replies.answered(&reply.payload().to_bytes());
        })?;
        let echo = session::publisher(&self.session, "echo/0".into(), self.class)?;
        self.request(Request::Echo(1))?;
        until_matching(|| echo.matching_status().wait())?;

        let (batches, released) = Batches::of(body);
        let control = self.start_flood(body.bytes(), released)?;
        let send = {
            let requests = requests.clone();
            let control = control.clone();
            move |number| {
                if let Err(error) = echo.put(requests.sending(number)).wait() {
                    control.fail(Failure::system("put", error));
                }
            }
        };

        let outcome = busy::measure(trial, body, &requests, batches, send, || self.counts());
        control.check()?;
        control.stop();
        outcome
    }

    /// Measures how many messages of `bytes` bytes arrive per second.
    pub(super) fn flood(&mut self, trial: &Trial, bytes: usize) -> Result<f64, Failure> {
        let control = self.start_flood(bytes, Batches::endless())?;

        thread::sleep(trial.warm_up);
        let begin = self.counts()?;
        thread::sleep(trial.window);
        let end = self.counts()?;
        control.check()?;
        control.stop();
        match end.received - begin.received {
            0 => Err(Failure::Missing("a single message")),
            received => Ok(received as f64 * 1e9 / (end.at_ns - begin.at_ns) as f64),
        }
    }

    /// Floods a sink with messages of `bytes` bytes. One thread sends them, because several are slower.
    fn start_flood(
        &mut self,
        bytes: usize,
        mut batches: UnboundedReceiver<u64>,
    ) -> Result<Arc<Control>, Failure> {
        self.request(Request::Sink(1))?;
        let sink = session::publisher(&self.session, "sink/0".into(), Class::BATCHED)?;
        until_matching(|| sink.matching_status().wait())?;

        let control = Arc::<Control>::default();
        let for_sender = control.clone();
        let payload = ZBytes::from(vec![7_u8; bytes]);
        thread::spawn(move || {
            while for_sender.runs()
                && let Some(batch) = batches.blocking_recv()
            {
                for _ in (0..batch).take_while(|_| for_sender.runs()) {
                    if let Err(error) = sink.put(payload.clone()).wait() {
                        for_sender.fail(Failure::system("put", error));
                    }
                }
            }
        });
        Ok(control)
    }

    fn counts(&mut self) -> Result<Counts, Failure> {
        match self.request(Request::Counts)? {
            Response::Counts(counts) => Ok(counts),
            other => Err(Failure::Far(format!("unexpected response {other:?}"))),
        }
    }

    fn request(&mut self, request: Request) -> Result<Response, Failure> {
        match self.far.request(&request)? {
            Response::Failed(message) => Err(Failure::Far(message)),
            response => Ok(response),
        }
    }
}

/// Sends the client's next query. The callback of its reply sends the one after it.
fn call(querier: &Arc<Querier<'static>>, client: &Arc<Client>) {
    let request = postcard::to_allocvec(&Put::next(client)).expect("a struct of plain fields");
    let next = (querier.clone(), client.clone());
    let callback = move |reply: Reply| {
        let (querier, client) = &next;
        if calls::replied(client, id_in(&reply)) {
            call(querier, client);
        }
    };
    if let Err(error) = querier.get().payload(request).callback(callback).wait() {
        client.fail(Failure::system("get", error));
    }
}

fn id_in(reply: &Reply) -> Result<u64, Failure> {
    let sample = reply.result().map_err(|error| Failure::system("get", error))?;
    postcard::from_bytes(&sample.payload().to_bytes()).map_err(|error| Failure::system("read a reply", error))
}

/// Waits until this node knows of the far node's subscriber or queryable. Before that, zenoh drops what is sent.
fn until_matching(status: impl Fn() -> ::zenoh::Result<MatchingStatus>) -> Result<(), Failure> {
    let begin = Instant::now();
    while !status().map_err(failed("ask for a match"))?.matching() {
        if begin.elapsed() > RESPONSE_TIMEOUT {
            return Err(Failure::Missing("a declaration of the far node"));
        }
        thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}
