//! Clients that each keep one request in flight, and what is measured of them. A client may be a process or a callback.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Instant;

use crate::process;
use crate::trial::{self, Outcome, Trial};
use crate::workload::{self, Control, Counter, Failure, Times};

/// The counts of one client.
pub(crate) struct Client {
    control: Arc<Control>,
    done: Counter,
    /// The round trips and the time of the last answer, if it is the only client.
    timing: Option<(Times, Mutex<Instant>)>,
}

impl Client {
    /// The number of answers so far.
    pub(crate) fn answers(&self) -> u64 {
        self.done.count()
    }

    /// Counts an answer. Returns whether to send the next request.
    pub(crate) fn answered(&self) -> bool {
        self.done.one_more();
        if let Some((times, last)) = &self.timing {
            let mut last = last.lock().expect("no holder panics");
            times.record(workload::elapsed_ns(*last));
            *last = Instant::now();
        }
        self.control.runs()
    }

    /// Fails the trial.
    pub(crate) fn fail(&self, failure: Failure) {
        self.control.fail(failure);
    }
}

/// The clients of a trial.
pub(crate) struct Clients {
    control: Arc<Control>,
    all: Vec<Arc<Client>>,
}

impl Clients {
    /// As many clients as there are requests in flight. A single one is timed.
    pub(crate) fn new(in_flight: u32) -> Self {
        let control = Arc::<Control>::default();
        let client = |_| {
            let timing = (in_flight == 1).then(|| (Times::default(), Mutex::new(Instant::now())));
            Arc::new(Client { control: control.clone(), done: Counter::default(), timing })
        };
        Self { all: (0..in_flight).map(client).collect(), control }
    }

    /// Each client, for the system to start.
    pub(crate) fn each(&self) -> Vec<Arc<Client>> {
        self.all.clone()
    }

    /// Measures the time of the single client's requests, as quantiles whose names begin with `name`.
    pub(crate) fn latency(&self, trial: &Trial, name: &str) -> Result<Outcome, Failure> {
        let (times, _) = self.all[0].timing.as_ref().expect("there is a single client");
        thread::sleep(trial.warm_up);
        times.take();
        let warm = process::nodes_cpu();
        thread::sleep(trial.window);
        let measured = times.take();
        let cpu = process::nodes_cpu() - warm;

        self.control.check()?;
        self.control.stop();
        trial::latency(name, &measured, cpu)
    }

    /// Measures the answers per second, as the figure `name`.
    pub(crate) fn rate(&self, trial: &Trial, name: &str) -> Result<Outcome, Failure> {
        let total = || self.all.iter().map(|client| client.answers()).sum::<u64>();
        thread::sleep(trial.warm_up);
        let (before, begin) = (total(), Instant::now());
        thread::sleep(trial.window);
        let (answers, seconds) = (total() - before, begin.elapsed().as_secs_f64());

        self.control.check()?;
        self.control.stop();
        match answers {
            0 => Err(Failure::Missing("a single answer")),
            answers => Ok([(name.into(), answers as f64 / seconds)].into()),
        }
    }
}
