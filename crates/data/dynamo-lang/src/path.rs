//! A document path: a top-level attribute, followed by map keys and list indexes.

use serde::{Deserialize, Serialize};

use crate::ValidationError;

/// The longest name of an attribute, in bytes.
const NAME_BYTES_MAX: usize = 65_535;

/// Refuses a name that no attribute can have.
///
/// # Errors
/// When it is empty or too long.
pub fn check_name(name: &str) -> Result<(), ValidationError> {
    let why = match name.len() {
        0 => "Empty attribute name",
        1..=NAME_BYTES_MAX => return Ok(()),
        _ => "Attribute name is too large, must be less than 65536 bytes",
    };
    Err(ValidationError::new(format!(
        "One or more parameter values were invalid: {why}"
    )))
}

/// One step into a map or a list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PathStep {
    /// The field of a map with this name.
    Field(String),
    /// The element of a list at this index, counted from 0.
    Index(usize),
}

/// A document path in an item: a top-level attribute, followed by map keys and list indexes. Placeholders are already replaced.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DocumentPath {
    /// The name of the top-level attribute at which the document path begins.
    pub attribute: String,
    /// The map keys and list indexes that follow the top-level attribute.
    pub steps: Vec<PathStep>,
}

impl DocumentPath {
    /// The path of a top-level attribute.
    #[must_use]
    pub fn top(attribute: impl Into<String>) -> DocumentPath {
        DocumentPath {
            attribute: attribute.into(),
            steps: Vec::new(),
        }
    }
}
