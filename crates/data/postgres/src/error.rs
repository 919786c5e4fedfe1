//! Turns the driver's errors into [`EngineError`].

use quorate_engines::EngineError;

/// Wraps a driver error with the operation that failed.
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

/// The driver's `Display` says only "db error": prefer the server's own message.
fn sql_words(error: &tokio_postgres::Error) -> String {
    error.as_db_error().map_or_else(
        || error.to_string(),
        |db| format!("{}: {} ({})", db.severity(), db.message(), db.code().code()),
    )
}
