//! The error type for invalid CloudFormation templates.

/// An error in a CloudFormation template, as a sentence for its author.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:.2000}")]
pub struct TemplateError(pub String);

/// A result whose error is a [`TemplateError`].
pub type Result<T> = std::result::Result<T, TemplateError>;

impl TemplateError {
    /// Adds the error's location: a line or a section of the template.
    pub(crate) fn at(self, place: impl std::fmt::Display) -> TemplateError {
        TemplateError(format!("{place}: {self}"))
    }
}

macro_rules! bail {
    ($($message:tt)*) => {
        return Err($crate::TemplateError(format!($($message)*)))
    };
}
pub(crate) use bail;
