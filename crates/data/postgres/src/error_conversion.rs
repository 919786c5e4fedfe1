//! Converts errors of `tokio_postgres` into [`EngineError`].

use quorate_engines::EngineError;

/// Wraps an error of the PostgreSQL client library with the operation that failed.
pub(crate) fn sql_error(
    doing: impl Into<String>,
) -> impl FnOnce(tokio_postgres::Error) -> EngineError {
    let doing = doing.into();
    move |source| EngineError::Sql {
        doing,
        message: sql_words(&source),
        source: Box::new(source),
    }
}

/// The error's message. The client library's `Display` says only "db error", so the server's own message is preferred.
fn sql_words(error: &tokio_postgres::Error) -> String {
    error.as_db_error().map_or_else(
        || error.to_string(),
        |db| format!("{}: {} ({})", db.severity(), db.message(), db.code().code()),
    )
}
