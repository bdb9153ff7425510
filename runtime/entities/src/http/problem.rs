//! Errors as responses.

use std::fmt::Display;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};

use crate::error::{EntityError, QueryError, WaitError};
use crate::typed::{Never, RequestError};

/// A response that tells of an error, as `application/problem+json` (RFC 9457): `{"status": 409, "detail": "the cart is empty"}`.
///
/// Use it for your own errors. A [`RequestError`] then answers with that response if the request was rejected. Otherwise it answers
/// as follows, and so do a [`QueryError`] and a [`WaitError`]:
///
/// | Status | When |
/// |---|---|
/// | 400 | a key, an id or a cursor is not valid |
/// | 410 | a cursor has expired |
/// | 422 | an `Idempotency-Key` was used for a different request |
/// | 500 | the handler has failed, or a query has met data that this build cannot read |
/// | 503 | the call or the query may succeed later. It has the header `Retry-After` |
/// | 504 | the call may have taken effect, or a wait has ended without a result |
///
/// For a call, 500 and 503 say that the request has had no effect. A query cannot know what its route has done before, and says so.
/// Once a route has changed something, pass the errors of its later steps to [`after_change`](Self::after_change).
///
/// From 500 on, the cause goes to the log and not to the client, because it may quote a panic or the database.
///
/// ```
/// use axum::http::StatusCode;
/// use axum::response::{IntoResponse, Response};
/// use regatta_entities::http::Problem;
///
/// struct SoldOut;
///
/// impl IntoResponse for SoldOut {
///     fn into_response(self) -> Response {
///         Problem::new(StatusCode::CONFLICT, "the item is sold out").into_response()
///     }
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    status: StatusCode,
    detail: String,
}

impl Problem {
    /// A problem with this status, and this text for the client.
    pub fn new(status: StatusCode, detail: impl Display) -> Self {
        Self { status, detail: detail.to_string() }
    }

    /// The problem for any error that follows a change, such as that of a route's second call. Its status is 504, so that the
    /// client does not take the request for undone. The cause goes to the log.
    ///
    /// ```
    /// # use regatta_entities::{Projection, Tables, http::Problem};
    /// async fn catch_up<P: Projection>(tables: &Tables<P>, changed_key: &str) -> Result<(), Problem> {
    ///     tables.wait_for_key(changed_key).await.map_err(Problem::after_change)
    /// }
    /// ```
    pub fn after_change(cause: impl Display) -> Self {
        Self::of_library(StatusCode::GATEWAY_TIMEOUT.as_u16(), cause, MAY_HAVE_HAPPENED)
    }

    /// `detail` takes the place of a cause that is not the client's fault.
    fn of_library(status: u16, cause: impl Display, detail: &str) -> Self {
        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        if status.is_client_error() {
            return Self::new(status, cause);
        }

        tracing::warn!(
            status = status.as_u16(),
            "a request has failed: {}",
            cause.to_string().escape_debug()
        );
        Self::new(status, detail)
    }
}

impl From<EntityError> for Problem {
    fn from(error: EntityError) -> Self {
        let status = error.http_status();
        let detail = if error.may_have_happened() {
            MAY_HAVE_HAPPENED
        } else if status == StatusCode::SERVICE_UNAVAILABLE {
            "the service is unavailable, and the request has had no effect; try again"
        } else {
            "the request has failed, and has had no effect"
        };
        Self::of_library(status, error, detail)
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Self {
        let detail =
            "the service cannot read its data; if the request changes something, it may have taken effect";
        Self::of_library(error.http_status(), error, detail)
    }
}

impl From<WaitError> for Problem {
    fn from(error: WaitError) -> Self {
        Self::of_library(error.http_status(), error, MAY_HAVE_HAPPENED)
    }
}

impl<E: Into<Self>> From<RequestError<E>> for Problem {
    fn from(error: RequestError<E>) -> Self {
        match error {
            RequestError::Rejected(error) => error.into(),
            RequestError::NotDone(error) | RequestError::Unknown(error) => error.into(),
        }
    }
}

impl From<Never> for Problem {
    fn from(never: Never) -> Self {
        match never {}
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = serde_json::json!({ "status": self.status.as_u16(), "detail": self.detail });
        let mut response =
            (self.status, [(header::CONTENT_TYPE, "application/problem+json")], body.to_string())
                .into_response();
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_S));
        }
        response
    }
}

impl<E: IntoResponse> IntoResponse for RequestError<E> {
    fn into_response(self) -> Response {
        match self {
            Self::Rejected(error) => error.into_response(),
            Self::NotDone(error) | Self::Unknown(error) => error.into_response(),
        }
    }
}

impl IntoResponse for EntityError {
    fn into_response(self) -> Response {
        Problem::from(self).into_response()
    }
}

impl IntoResponse for QueryError {
    fn into_response(self) -> Response {
        Problem::from(self).into_response()
    }
}

impl IntoResponse for WaitError {
    fn into_response(self) -> Response {
        Problem::from(self).into_response()
    }
}

impl IntoResponse for Never {
    fn into_response(self) -> Response {
        match self {}
    }
}

const MAY_HAVE_HAPPENED: &str =
    "the request may have taken effect; only a request with an Idempotency-Key is safe to repeat";
/// The call has waited for its whole timeout already, so the client need not wait long.
const RETRY_AFTER_S: &str = "1";
