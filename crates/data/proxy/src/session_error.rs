//! The errors that end a client's session.

use std::io;

/// Why a session ends. The messages are AWS's where AWS has one.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages explain them")]
pub enum SessionError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("Invalid message: {0}.")]
    Protocol(&'static str),
    #[error("RDS Proxy does not support {0}.")]
    Unsupported(&'static str),
    #[error("This RDS Proxy requires TLS connections.")]
    TlsRequired,
    #[error(
        "This RDS proxy has no credentials for the role {0}. Check the credentials for this role and try again."
    )]
    UnknownUser(String),
    #[error("The password that was provided for the role {0} is wrong.")]
    WrongPassword(String),
    #[error(
        "The IAM authentication failed for the role {0}. Check the IAM token for this role and try again."
    )]
    WrongToken(String),
    #[error("{0}")]
    NoTarget(&'static str),
    #[error("This RDS Proxy endpoint has too many client connections.")]
    TooManyClients,
    #[error("Timed-out waiting to acquire database connection.")]
    BorrowTimeout,
    #[error("The statement was canceled while it waited for a database connection.")]
    Canceled,
    #[error("The connection was closed by KILL.")]
    Killed,
    #[error("The idle timeout of the RDS Proxy was exceeded.")]
    IdleTimeout,
    #[error("The database connection was lost. The open transaction was rolled back.")]
    RolledBack,
    #[error(
        "The database connection was lost during a statement that may have committed. Its outcome is unknown."
    )]
    OutcomeUnknown,
    #[error(
        "The database connection was lost, with session state that cannot move to another one."
    )]
    StateLost,
    #[error(
        "The setting {0} was added to the role or database after this session began. Connect again."
    )]
    SettingAdded(String),
    #[error(
        "The user or database of this session may have been replaced by another of its name. Connect again."
    )]
    AccountReplaced,
    /// An error from the database server, during a login or while a session's state was being restored. Only MySQL's have a number.
    #[error("{message}")]
    Server {
        state: String,
        number: u16,
        message: String,
    },
}

pub(crate) type Result<T, E = SessionError> = std::result::Result<T, E>;

impl SessionError {
    /// The failure's SQLSTATE, and its MySQL error number.
    pub(crate) fn codes(&self) -> (&str, u16) {
        match self {
            SessionError::Protocol(_) => ("08P01", 1835),
            SessionError::Unsupported(_) => ("0A000", 1235),
            SessionError::TlsRequired => ("28000", 3159),
            SessionError::UnknownUser(_) => ("28000", 1045),
            SessionError::WrongPassword(_) | SessionError::WrongToken(_) => ("28P01", 1045),
            SessionError::NoTarget(_) | SessionError::BorrowTimeout => ("08000", 9501),
            SessionError::TooManyClients => ("53300", 1040),
            SessionError::Canceled => ("57014", 1317),
            SessionError::IdleTimeout => ("57P05", 4031),
            // Report the MySQL error `ER_SERVER_SHUTDOWN`, after which client libraries discard the connection.
            SessionError::Io(_)
            | SessionError::RolledBack
            | SessionError::StateLost
            | SessionError::SettingAdded(_)
            | SessionError::AccountReplaced
            | SessionError::Killed => ("08006", 1053),
            SessionError::OutcomeUnknown => ("08007", 1180),
            SessionError::Server { state, number, .. } => (state, *number),
        }
    }

    /// A copy of a server's error, for another client.
    pub(crate) fn copy_of_refusal(&self) -> Option<SessionError> {
        let SessionError::Server {
            state,
            number,
            message,
        } = self
        else {
            return None;
        };
        Some(SessionError::Server {
            state: state.clone(),
            number: *number,
            message: message.clone(),
        })
    }

    /// Whether a server refused the user or the password.
    pub fn is_refused_login(&self) -> bool {
        matches!(self, SessionError::Server { state, .. } if state.starts_with("28"))
    }

    /// Whether a server may have refused the password, and not the user.
    pub(crate) fn is_wrong_password(&self) -> bool {
        matches!(self, SessionError::Server { .. })
            && matches!(self.codes(), ("28P01", _) | (_, 1045))
    }

    /// Whether the error means that the database server has reached a connection limit.
    pub(crate) fn is_server_full(&self) -> bool {
        matches!(self.codes(), ("53300", _) | (_, 1040 | 1203 | 1226))
    }

    /// Whether the error means that the database server is down, starting or stopping. MySQL's 3032 is its offline mode.
    pub fn is_server_away(&self) -> bool {
        matches!(
            self.codes(),
            ("57P01" | "57P02" | "57P03", _) | (_, 1053 | 1927 | 3032)
        )
    }
}
