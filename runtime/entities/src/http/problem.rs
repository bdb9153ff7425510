//! Errors as responses.

use std::fmt::Display;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};

use crate::error::{EntityError, QueryError};
use crate::typed::{Never, RequestError};

/// A response that tells of an error, as `application/problem+json` (RFC 9457): `{"status": 409, "detail": "the cart is empty"}`.
///
/// Use it for your own errors. A [`RequestError`] then answers with that response if the request was rejected. Otherwise it answers
/// as follows, and so does a [`QueryError`]:
///
/// | Status | When |
/// |---|---|
/// | 400 | a key, an id or a cursor is not valid |
/// | 410 | a cursor has expired |
/// | 422 | an `Idempotency-Key` was used for a different request |
/// | 500 | the handler has failed, without an effect |
/// | 503 | the request has had no effect, and may succeed later. It has the header `Retry-After` |
/// | 504 | the request may have taken effect |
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

    fn of_library(status: u16, cause: impl Display) -> Self {
        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let detail = match status {
            _ if status.is_client_error() => return Self::new(status, cause),
            StatusCode::SERVICE_UNAVAILABLE => {
                "the service is unavailable, and the request has had no effect; try again"
            }
            StatusCode::GATEWAY_TIMEOUT => {
                "the request may have taken effect; only a request with an Idempotency-Key is safe to repeat"
            }
            _ => "the request has failed, and has had no effect",
        };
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
        Self::of_library(error.http_status(), error)
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Self {
        Self::of_library(error.http_status(), error)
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

impl IntoResponse for Never {
    fn into_response(self) -> Response {
        match self {}
    }
}

/// The call has waited for its whole timeout already, so the client need not wait long.
const RETRY_AFTER_S: &str = "1";
