//! Loads between two nodes over real QUIC: what a server that pauses and a generator that stalls do to the figures.

use std::time::{Duration, Instant};

use regatta::{ClusterNode, Identity, Pid, Runtime};
use regatta_scenario::model::{Address, Amount, Arrivals, Goal, INTERVALS_MAX, Load, LoadModel, Round};

use super::error::LoadError;
use super::intervals::histogram;
use super::open::{self, Offer, Target};
use super::schedule::Rates;
use super::trial::Trial;
use super::{Source, closed, search};
use crate::behaviour::message::{Kind, Message};

const PAUSE: Duration = Duration::from_millis(100);

pub(super) fn load(model: LoadModel, length: Duration) -> Load {
    Load {
        id: "load".to_owned(),
        line: 1,
        after: None,
        from: "a".to_owned(),
        also_from: Vec::new(),
        round: Round::One(Address::Global("echo".to_owned())),
        model,
        payload: 64,
        mix: Vec::new(),
        senders: 1,
        warmup: Duration::from_millis(100),
        amount: Amount::Duration(length),
        slices: 1,
        work: Duration::ZERO,
        tolerate: Vec::new(),
    }
}

/// Two connected nodes, and on the second an echo that pauses once, half a second after its first message, if it `pauses`.
async fn pair(pauses: bool) -> (Source, ClusterNode, Pid) {
    let identity = Identity::generate().expect("an identity");
    let bind = |name| {
        ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity)
            .expect("loopback can be bound")
    };
    let (a, b) = (bind("a"), bind("b"));
    a.connect(b.local_addr().expect("it is bound")).await.expect("they share an identity");
    let echo = b.runtime().spawn(move |mut context| async move {
        let (mut first, mut left) = (None, pauses);
        while let Some(bytes) = context.recv().await.message() {
            let since = first.get_or_insert_with(Instant::now).elapsed();
            if left && since > Duration::from_millis(500) {
                left = false;
                tokio::time::sleep(PAUSE).await;
            }
            let Some(request) = Message::read(bytes).filter(|message| message.kind == Kind::Request) else {
                continue;
            };
            // The load may have ended.
            let _ = context.send(request.from, request.reply(context.pid(), None)).await;
        }
    });
    let time_for_search = Duration::ZERO;
    (
        Source { node: a, socket: Box::new(|| None), meter: None, virtual_clock: None, time_for_search },
        b,
        echo.pid(),
    )
}

fn offer(rate: f64, length: Duration) -> Offer {
    Offer {
        rates: Rates::steady(rate),
        warmup: Duration::ZERO,
        length,
        seed: 7,
        intervals_max: INTERVALS_MAX,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_pause_shows_in_the_open_p99_and_not_in_the_closed_one() {
    let length = Duration::from_secs(2);
    let (a, _b, echo) = pair(true).await;
    let open = load(LoadModel::Open { rate: 1_000.0, arrivals: Arrivals::Constant }, length);
    // On a busy machine the generator may be late, which adds to these times: they can only grow.
    let open = open::run(&open, &a, &Target::Process(echo), offer(1_000.0, length), |_| {})
        .await
        .expect("it measures");
    let (a, _b, echo) = pair(true).await;
    let closed = closed::run(&load(LoadModel::Closed(vec![1]), length), &a, &[echo], 1).await;
    let closed = closed.expect("it measures");
    let half = PAUSE.as_nanos() as u64 / 2;
    // Both saw the pause: of the closed load it is one response.
    assert!(open.whole.max() >= half && closed.whole.max() >= half);
    // A hundred of two thousand requests were due in it, half of them in its first half.
    assert!(open.whole.value_at_quantile(0.99) >= half, "{}", open.whole.value_at_quantile(0.99));
    assert!(closed.whole.value_at_quantile(0.99) < half, "{}", closed.whole.value_at_quantile(0.99));
    // From the actual sending it is the same here: nothing kept the generator from sending in time.
    assert!(open.figures.service_p99_us >= Some(half as f64 / 1e3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_generator_that_stalls_is_invalid_and_no_good_latency() {
    let length = Duration::from_secs(1);
    let (a, _b, echo) = pair(false).await;
    let load = load(LoadModel::Open { rate: 1_000.0, arrivals: Arrivals::Constant }, length);
    let echo = Target::Process(echo);
    let stalled = open::run(&load, &a, &echo, offer(1_000.0, length), |index| {
        if index == 300 {
            std::thread::sleep(PAUSE);
        }
    });
    let stalled = stalled.await.expect("it measures");
    let Err(LoadError::Late { share, worst, .. }) = open::punctual(&stalled) else {
        panic!("a stall of 100 ms went unnoticed");
    };
    // What was due in the stall, a hundred of a thousand, left late. The last of them were late by too little to count.
    assert!(share >= 0.05 && worst >= PAUSE - Duration::from_millis(2), "{share} {worst:?}");

    let message = open::punctual(&stalled).expect_err("it is late").to_string();
    assert!(message.contains("stop other work on this machine"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_in_real_time_reports_a_steady_load_below_saturation() {
    let (a, _b, echo) = pair(false).await;
    // A busy machine lowers the rate and widens its margin. With this goal, there is a result all the same.
    let goal = Some(Goal { loss: Some(0.0), response_p99: Some(Duration::from_secs(2)) });
    let load = load(LoadModel::Search { in_flight: Vec::new(), goal, arrivals: Arrivals::Poisson }, PAUSE);
    let echo = Target::Process(echo);
    let figures = match search::run(&load, &a, &echo, Duration::from_secs(20)).await {
        // If the machine slows down after the short loads, the steady ones use up the time. The time that it asks for must do.
        Err(LoadError::TooShort(needed)) => search::run(&load, &a, &echo, needed).await,
        result => result,
    };
    let figures = figures.expect("it finds a rate");

    assert!(figures.rate >= 1.0 && Some(figures.rate) < figures.get("saturation_rate"), "{figures:?}");
    assert!(
        figures.count >= 300 && figures.steps.iter().any(|step| step.count == figures.count),
        "{figures:?}"
    );
    assert!(
        figures.normalized_rate > Some(0.0) && figures.normalized_rate_margin >= figures.rate_margin,
        "{figures:?}"
    );
    assert_eq!((figures.errors, figures.replies, &*figures.model), (0, figures.requests, "search"));
}

#[test]
fn lateness_is_judged_beside_the_response_times_that_it_would_spoil() {
    let trial = |response_ms: [u64; 2], late_requests| {
        let mut trial = Trial::new(&load(LoadModel::Flood, PAUSE), 0);
        let mut late = histogram();
        for number in 0..100 {
            trial.whole.record(response_ms[usize::from(number >= 80)] * 1_000_000).expect("in bounds");
            late.record(if number < late_requests { 40_000_000 } else { 1 }).expect("in bounds");
        }
        Trial { late: Some(late), ..trial }
    };

    let mut slow_service = trial([2_000, 2_000], 4);
    assert!(open::punctual(&slow_service).is_ok());
    open::note_lateness(&mut slow_service);
    assert_eq!(slow_service.hindrances.by_count(), [("a request left more than 1 ms late", 4)]);

    let late = open::punctual(&trial([50, 50], 4)).expect_err("the p99 is spoilt").to_string();
    assert!(late.contains("4.0 % of the requests left more than 500"), "{late}");
    assert!(open::punctual(&trial([50, 2_000], 60)).is_err(), "a slow tail does not excuse a spoilt median");

    let mut unmoved = trial([50, 50], 4);
    unmoved.undelayed = Some(unmoved.whole.clone());
    assert!(open::punctual(&unmoved).is_ok(), "without the delays, the figures would be the same");

    let mut unanswered = trial([50, 50], 4);
    unanswered.whole.reset();
    assert!(open::punctual(&unanswered).is_ok(), "the lateness would hide why each request has failed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_load_of_mixed_sizes_answers_what_it_offers() {
    let (a, _b, echo) = pair(false).await;
    let open = LoadModel::Open { rate: 1_000.0, arrivals: Arrivals::Poisson };
    let load = Load { mix: vec![(64, 9), (4_096, 1)], senders: 3, ..load(open, Duration::from_secs(1)) };
    // A busy machine makes the generator late, which a whole load refuses. The counts of its trial hold all the same.
    let trial = open::run(&load, &a, &Target::Process(echo), Offer::new(&load, 1_000.0), |_| {})
        .await
        .expect("it measures");
    let figures = trial.report(&load, &[]).expect("there are replies");
    assert_eq!((figures.errors, figures.replies), (0, figures.requests));
    // A thousand on average; four standard deviations of a Poisson process.
    assert!((875..1_125).contains(&figures.requests), "{}", figures.requests);
    let log = &figures.breakdown.histograms;
    assert!(log.lines().count() >= 10, "an interval each 100 ms: {log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ramp_warms_up_at_its_first_rate_and_offers_the_mean_of_both() {
    let (a, _b, echo) = pair(false).await;
    let ramp = LoadModel::Ramp { rate: 200.0, rate_end: 1_800.0, arrivals: Arrivals::Constant };
    let load = load(ramp, Duration::from_secs(1));
    let offer = Offer::changing(&load, Rates { first: 200.0, last: 1_800.0 });

    let trial = open::run(&load, &a, &Target::Process(echo), offer, |_| {}).await.expect("it measures");
    let figures = &trial.figures;
    assert_eq!((&*figures.model, figures.requests, figures.replies), ("ramp", 1_000, 1_000));
    assert_eq!(trial.handled, 1_020, "a tenth of a second at 200 comes before");
}
