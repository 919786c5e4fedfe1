//! Converts errors of the MySQL client library into [`EngineError`].

use quorate_engines::EngineError;

/// Wraps an error of the MySQL client library with the operation that failed.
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
