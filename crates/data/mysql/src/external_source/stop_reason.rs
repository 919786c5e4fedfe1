//! Why replication from an external source stopped.

use mysql_async::Error;

/// MySQL's error codes for transient errors: a shutdown, lock conflicts, full storage, and a killed statement or connection.
const PASSING: [u16; 6] = [1053, 1205, 1213, 1290, 1317, 1927];
/// The source lacks the requested binlog position.
const NOT_IN_THE_LOG: u16 = 1236;
const PACKET_TOO_LARGE: u16 = 1153;
/// MySQL's error codes for an unreachable source, and for a fatal replication error.
const UNREACHABLE: u16 = 2003;
const FATAL: u16 = 1593;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ExternalReplicationStopReason {
    /// Replication from the external source stopped because a user changed its configuration.
    Ordered,
    /// A transient error: a retry may succeed.
    Passing(u16, String),
    /// A permanent error, which a user must resolve.
    Lasting(u16, String),
}

impl ExternalReplicationStopReason {
    pub(super) fn fatal(why: impl Into<String>) -> ExternalReplicationStopReason {
        ExternalReplicationStopReason::Lasting(FATAL, why.into())
    }

    pub(super) fn damaged(why: impl std::fmt::Display) -> ExternalReplicationStopReason {
        ExternalReplicationStopReason::fatal(format!("The source's log cannot be read: {why}"))
    }

    pub(super) fn unreachable(why: impl std::fmt::Display) -> ExternalReplicationStopReason {
        ExternalReplicationStopReason::Passing(
            UNREACHABLE,
            format!("The source does not answer: {why}"),
        )
    }

    pub(super) fn too_large() -> ExternalReplicationStopReason {
        let why =
            "A row or statement of the source is too large: raise the parameter max_allowed_packet";
        ExternalReplicationStopReason::Lasting(PACKET_TOO_LARGE, why.to_owned())
    }

    pub(super) fn unexpected_success(code: u16) -> ExternalReplicationStopReason {
        ExternalReplicationStopReason::fatal(format!(
            "A statement has succeeded here, but failed with error {code} at the source"
        ))
    }

    pub(super) fn of_source(error: Error) -> ExternalReplicationStopReason {
        let Error::Server(error) = error else {
            return ExternalReplicationStopReason::unreachable(error);
        };
        let why = format!("The source returned an error: {}", error.message);
        match error.code {
            NOT_IN_THE_LOG => ExternalReplicationStopReason::Lasting(error.code, why),
            _ => ExternalReplicationStopReason::Passing(error.code, why),
        }
    }
}

/// Classifies an error from the local server as transient or permanent.
impl From<Error> for ExternalReplicationStopReason {
    fn from(error: Error) -> ExternalReplicationStopReason {
        match error {
            Error::Server(e) if PASSING.contains(&e.code) => {
                ExternalReplicationStopReason::Passing(e.code, e.message)
            }
            Error::Server(e) => ExternalReplicationStopReason::Lasting(e.code, e.message),
            other => ExternalReplicationStopReason::Passing(UNREACHABLE, other.to_string()),
        }
    }
}
