//! Turns the driver's errors into [`EngineError`].

use quorate_engines::EngineError;

/// Wraps a driver error with the operation that failed.
pub(crate) fn mysql_error(
    doing: impl Into<String>,
) -> impl FnOnce(mysql_async::Error) -> EngineError {
    let doing = doing.into();
    move |source| EngineError::Mysql {
        doing,
        code: match &source {
            mysql_async::Error::Server(refused) => Some(refused.code),
            _ => None,
        },
        source: Box::new(source),
    }
}
