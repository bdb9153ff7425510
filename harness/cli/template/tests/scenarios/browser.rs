//! The same customers over HTTP. They repeat their requests on other nodes, as the page does.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use regatta::always;
use regatta_harness::behaviour::{Client, Failure, Random, Setup};
use regatta_harness::http::Request;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::{sleep, timeout};

use shop::cart::CheckedOut;

use crate::customer::{Action, Outcome};
use crate::node;
use crate::page::Checkouts;

/// A node answers within 12 s, so one that takes longer is frozen or gone.
const ATTEMPT_WITHIN: Duration = Duration::from_secs(13);
/// Some customers give up early, so that their repeat meets a request that is still under way.
const HASTY_WITHIN: Duration = Duration::from_millis(300);

/// The status and the body of a response.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    pub status: u16,
    pub body: String,
}

/// Does an action through the front. An answer of the wrong form is a panic, which fails the run.
pub async fn perform(
    client: Client,
    (customer, action): (String, Action),
) -> Result<Outcome, Failure> {
    let cart = format!("/carts/{customer}");
    let request = match &action {
        Action::List => Request::new("GET", cart),
        Action::Add(item) => Request::new("POST", cart).json(&json!({ "item": item })),
        Action::Clear => Request::new("DELETE", cart),
        Action::Checkout => Request::new("POST", format!("{cart}/checkout")),
    };
    let request = request.header("Idempotency-Key", client.id);

    let mut random = Random::new(client.id);
    let mut fronts = node::fronts(&client.setup, &mut random);
    // Some customers believe the first status, which must then tell the truth about the effect.
    if random.happens(0.3) {
        fronts.truncate(1);
    }
    let answer = send_to_any(&request, &fronts, &mut random).await?;
    if action != Action::List && random.happens(0.3) {
        tokio::spawn(repeat_later(
            request,
            answer.clone(),
            client.setup.clone(),
            random,
        ));
    }

    match (action, answer.status) {
        (Action::List | Action::Add(_), 200) => Ok(Outcome::Items(answer.json().unwrap())),
        (Action::Clear, 204) => Ok(Outcome::Done),
        (Action::Checkout, 202) => {
            let CheckedOut { order } = answer.json().unwrap();
            client.setup.begun(format!("order {order}"));
            client.setup.shared::<Checkouts>().notify_waiters();
            tokio::spawn(poll_order(order, fronts[0]));
            Ok(Outcome::Done)
        }
        (Action::Add(_) | Action::Checkout, 409) => Ok(Outcome::Rejected),
        (action, _) => panic!("{action:?} has got {answer:?}"),
    }
}

/// A repeat may arrive after other requests. If it takes effect again, the model notices.
async fn repeat_later(request: Request, answer: Answer, setup: Setup, mut random: Random) {
    sleep(random.up_to(Duration::from_secs(2))).await;
    let fronts = node::fronts(&setup, &mut random);
    if let Ok(again) = send_to_any(&request, &fronts, &mut random).await {
        always!(
            again == answer,
            "a repeat gets the first answer",
            "{answer:?}, {again:?}"
        );
    }
}

/// Looks at an order while it goes on. The audit `shown` finds a node that keeps an old answer.
async fn poll_order(order: String, front: SocketAddr) {
    let request = Request::new("GET", format!("/orders/{order}"));
    for _ in 0..5 {
        let _judged_later = timeout(ATTEMPT_WITHIN, send(&request, front)).await;
        sleep(Duration::from_millis(10)).await;
    }
}

/// Tries the fronts in turn, until one has an answer.
async fn send_to_any(
    request: &Request,
    fronts: &[SocketAddr],
    random: &mut Random,
) -> Result<Answer, Failure> {
    let mut failure = Failure::NoEffect("no node is available".to_owned());
    for front in fronts {
        let is_hasty = random.happens(0.5);
        let within = if is_hasty {
            HASTY_WITHIN
        } else {
            ATTEMPT_WITHIN
        };
        match timeout(within, send(request, *front)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(Failure::NoEffect(_))) => {}
            // After one such attempt, the whole operation may have taken effect.
            Ok(Err(unknown)) => failure = unknown,
            Err(late) => failure = Failure::Unknown(late.to_string()),
        }
        sleep(Duration::from_millis(10)).await;
    }
    Err(failure)
}

/// Sends a request once. The checker holds the front to what its statuses say about the effect.
pub async fn send(request: &Request, front: SocketAddr) -> Result<Answer, Failure> {
    let response = request.send(front).await?;
    let status = response.status();
    let body = response.text().await?;
    match status {
        500 | 503 => Err(Failure::NoEffect(body)),
        504 => Err(Failure::Unknown(body)),
        _ => Ok(Answer { status, body }),
    }
}

impl Answer {
    pub fn json<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_str(&self.body).with_context(|| format!("{self:?}"))
    }
}
