//! Why the console refuses a request, in sentences that the page shows.

use std::net::IpAddr;

use http::StatusCode;

/// Why the web console's server refuses a request. The page in the browser shows its own text for the error codes that it knows.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConsoleRequestRejection {
    #[error(
        "The console serves only browsers on its own host, and this one is at {0}. Use an SSH tunnel, or add the address to `console_networks` in the configuration."
    )]
    OtherHost(IpAddr),
    #[error("Another page sent this request. Only the console's own page may use the console.")]
    OtherPage,
    #[error("This link has expired or was used already. Run `quorate console` for a new one.")]
    TicketExpired,
    #[error("This browser has no session, or its session has ended. Run `quorate console`.")]
    NoSession,
    #[error("Too many pages show the console. Close some of them.")]
    TooManyWatchers,
    #[error("The request cannot be read: {0}.")]
    Unreadable(String),
    #[error("There is no metric `{name}`. The console plots {known}.")]
    UnknownMetric { name: String, known: String },
    #[error("The console has no such page.")]
    NotFound,
    /// IAM policies deny the request, with this message.
    #[error("{0}")]
    Denied(String),
    /// An operator's action, such as a fault injection, failed with this message.
    #[error("{0}")]
    Failed(String),
}

impl ConsoleRequestRejection {
    pub(crate) fn status_and_code(&self) -> (StatusCode, &'static str) {
        match self {
            ConsoleRequestRejection::OtherHost(_) => (StatusCode::FORBIDDEN, "other-host"),
            ConsoleRequestRejection::OtherPage => (StatusCode::FORBIDDEN, "other-page"),
            ConsoleRequestRejection::TicketExpired => (StatusCode::UNAUTHORIZED, "ticket-expired"),
            ConsoleRequestRejection::NoSession => (StatusCode::UNAUTHORIZED, "no-session"),
            ConsoleRequestRejection::TooManyWatchers => {
                (StatusCode::TOO_MANY_REQUESTS, "too-many-watchers")
            }
            ConsoleRequestRejection::Unreadable(_) => (StatusCode::BAD_REQUEST, "unreadable"),
            ConsoleRequestRejection::UnknownMetric { .. } => {
                (StatusCode::NOT_FOUND, "unknown-metric")
            }
            ConsoleRequestRejection::Denied(_) => (StatusCode::FORBIDDEN, "denied"),
            ConsoleRequestRejection::NotFound => (StatusCode::NOT_FOUND, "not-found"),
            ConsoleRequestRejection::Failed(_) => (StatusCode::CONFLICT, "failed"),
        }
    }
}
