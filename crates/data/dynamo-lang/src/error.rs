//! The validation error for a request's expressions and values.

/// A request that AWS would reject with `ValidationException`. The message is AWS's, word for word.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ValidationError {
    /// The message returned to the client.
    pub message: String,
}

impl ValidationError {
    /// An error that says `message`.
    #[must_use]
    pub fn new(message: impl Into<String>) -> ValidationError {
        ValidationError {
            message: message.into(),
        }
    }
}
