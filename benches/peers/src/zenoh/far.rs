//! The far node: echoes, sinks and the queryable.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Instant;

use ::zenoh::query::Query;
use ::zenoh::sample::Sample;
use ::zenoh::{Session, Wait};

use super::failed;
use super::session;
use super::tuning::{Echo, Tuning};
use crate::calls::{self, Put};
use crate::far_process::{Counts, Request, Response};
use crate::workload::{self, Counter, Failure};

pub(super) struct Far {
    session: Session,
    tuning: Tuning,
    sinks: Vec<Arc<Counter>>,
    began: Instant,
}

impl Far {
    pub(super) fn new(session: Session, tuning: Tuning) -> Self {
        Self { session, tuning, sinks: Vec::new(), began: Instant::now() }
    }

    pub(super) fn respond(&mut self, request: Request) -> Result<Response, Failure> {
        match request {
            // It listens from its start.
            Request::Addresses => {}
            Request::Echo(count) => (0..count).try_for_each(|index| self.echo(index))?,
            Request::Sink(count) => (0..count).try_for_each(|index| self.sink(index))?,
            Request::ServeCalls => self.serve()?,
            Request::Counts => {
                let received = self.sinks.iter().map(|sink| sink.count()).sum();
                let at_ns = workload::elapsed_ns(self.began);
                return Ok(Response::Counts(Counts { at_ns, received, ..Counts::default() }));
            }
            other => return Err(Failure::Far(format!("unexpected request {other:?}"))),
        }
        Ok(Response::Done)
    }

    fn echo(&self, index: u32) -> Result<(), Failure> {
        let client = session::publisher(&self.session, format!("client/{index}"), self.tuning.class)?;
        let reply = move |sample: Sample| {
            if let Err(error) = client.put(sample.payload().clone()).wait() {
                eprintln!("zenoh: cannot reply from an echo: {error}");
            }
        };

        let key = format!("echo/{index}");
        match self.tuning.echo {
            Echo::Callback => session::subscribe(&self.session, key, reply),
            Echo::Thread => {
                let (queue, samples) = mpsc::channel();
                thread::spawn(move || samples.into_iter().for_each(reply));
                session::subscribe(&self.session, key, move |sample| _ = queue.send(sample))
            }
        }
    }

    fn sink(&mut self, index: u32) -> Result<(), Failure> {
        let received = Arc::<Counter>::default();
        self.sinks.push(received.clone());
        session::subscribe(&self.session, format!("sink/{index}"), move |_| received.one_more())
    }

    fn serve(&self) -> Result<(), Failure> {
        let express = self.tuning.class.express;
        let callback = move |query| {
            if let Err(error) = answer(&query, express) {
                eprintln!("zenoh: cannot answer a query: {error}");
            }
        };
        let queryable = self.session.declare_queryable(calls::SERVER).complete(true).callback(callback);
        queryable.background().wait().map_err(failed("declare a queryable"))
    }
}

fn answer(query: &Query, express: bool) -> ::zenoh::Result<()> {
    let request = query.payload().ok_or("it has no payload")?.to_bytes();
    let put: Put = postcard::from_bytes(&request).map_err(|error| error.to_string())?;
    let reply = postcard::to_allocvec(&put.id).map_err(|error| error.to_string())?;
    query.reply(query.key_expr(), reply).express(express).wait()
}
