//! What each path answers.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics::{Unit, counter, describe_counter};

use super::exposition;
use crate::cluster::node::{ClusterNode, WeakNode};

/// After this long, only a restart helps.
const BLOCKED_MAX: Duration = Duration::from_secs(60);

/// The pages of one node. They do not keep it running.
pub(super) struct Pages {
    node: WeakNode,
    refused: AtomicU64,
}

impl Pages {
    pub(super) fn new(node: &ClusterNode) -> Self {
        Self { node: WeakNode::new(node), refused: AtomicU64::new(0) }
    }

    pub(super) fn get(&self, path: &str) -> Response {
        let Some(node) = self.node.upgrade() else {
            return Response::text(Status::Unavailable, "the node has shut down");
        };

        match path {
            "/live" if node.core().blocked_for() >= BLOCKED_MAX => {
                Response::text(Status::Unavailable, "every worker has been blocked for a minute")
            }
            "/live" => match node.core().life.failure.get() {
                Some(cause) => Response::text(Status::Unavailable, cause),
                None => Response::text(Status::Ok, "live"),
            },
            "/ready" => ready(&node),
            "/metrics" => Response {
                status: Status::Ok,
                content_type: exposition::CONTENT_TYPE,
                body: exposition::of(|| self.record_metrics(&node)),
            },
            _ => Response::text(Status::NotFound, "the paths are /live, /ready and /metrics"),
        }
    }

    pub(super) fn count_refusal(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    fn record_metrics(&self, node: &ClusterNode) {
        node.record_metrics();

        let name = "regatta_http_refused_total";
        describe_counter!(name, Unit::Count, "HTTP connections that were invalid, too slow or too many");
        counter!(name, "node" => node.name().to_owned()).absolute(self.refused.load(Ordering::Relaxed));
    }
}

/// The node's own reasons come first, because the program usually waits for the node.
fn ready(node: &ClusterNode) -> Response {
    let readiness = node.readiness();
    if !readiness.is_ready() {
        Response::text(Status::Unavailable, readiness)
    } else if node.core().life.awaits_serving.load(Ordering::Relaxed) {
        Response::text(Status::Unavailable, "not ready: the program does not serve yet")
    } else {
        Response::text(Status::Ok, readiness)
    }
}

pub(super) struct Response {
    pub(super) status: Status,
    pub(super) content_type: &'static str,
    pub(super) body: String,
}

impl Response {
    pub(super) fn text(status: Status, text: impl Display) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body: format!("{text}\n") }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Status {
    Ok,
    BadRequest,
    NotFound,
    MethodNotAllowed,
    TooLarge,
    Unavailable,
}

impl Status {
    pub(super) const fn line(self) -> &'static str {
        match self {
            Self::Ok => "200 OK",
            Self::BadRequest => "400 Bad Request",
            Self::NotFound => "404 Not Found",
            Self::MethodNotAllowed => "405 Method Not Allowed",
            Self::TooLarge => "431 Request Header Fields Too Large",
            Self::Unavailable => "503 Service Unavailable",
        }
    }
}
