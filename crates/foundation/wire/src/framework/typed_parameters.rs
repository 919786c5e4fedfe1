//! The typed parameters of a request. Each one notes whether a handler has read it.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::ApiHandlerError;
use crate::model::OperationMetadata;

/// The parameters of a service's requests. [`input!`](crate::input) implements it.
pub trait Input: Sized + Send + Sync {
    /// Unsupported parameters that fail a call which sets them, each with the reason.
    const REFUSED: &'static [(&'static str, &'static str)];

    /// Builds the typed input from the request parameters for which it has fields.
    fn take(given: &mut UnparsedJsonParameters) -> Result<Self, ApiHandlerError>;
}

/// The parameters that a client has sent for one operation.
pub struct UnparsedJsonParameters {
    signature: &'static OperationMetadata,
    left: Map<String, Value>,
    taken: Vec<(&'static str, Arc<AtomicBool>)>,
}

impl UnparsedJsonParameters {
    pub(super) fn new(
        signature: &'static OperationMetadata,
        mut left: Map<String, Value>,
    ) -> UnparsedJsonParameters {
        left.retain(|_, value| !value.is_null());
        UnparsedJsonParameters {
            signature,
            left,
            taken: Vec::new(),
        }
    }

    /// Extracts one typed request parameter. One that the operation does not define counts as absent, so that no handler acts on
    /// a parameter that was not authorized.
    pub fn take<T: DeserializeOwned>(
        &mut self,
        name: &'static str,
    ) -> Result<TrackedParameter<T>, ApiHandlerError> {
        let Some(given) = self
            .signature
            .has(name)
            .then(|| self.left.remove(name))
            .flatten()
        else {
            return Ok(TrackedParameter {
                name,
                value: None,
                is_read: None,
            });
        };
        let value = T::deserialize(&given)
            .map(Some)
            .or_else(|_| serde_json::from_value(retyped(&given)));
        let is_read = Arc::<AtomicBool>::default();
        self.taken.push((name, is_read.clone()));
        Ok(TrackedParameter {
            name,
            value: value.map_err(|_| ApiHandlerError::WrongType(name))?,
            is_read: Some(is_read),
        })
    }

    /// Whether the request sets a parameter for which the typed input has no field. Values that clients send to mean "unset" do not
    /// count.
    pub(super) fn asks_for(&self, name: &str) -> bool {
        let unasked = [json!(null), json!(false), json!(0), json!([]), json!({})];
        self.signature.has(name)
            && self
                .left
                .get(name)
                .is_some_and(|value| !unasked.contains(&retyped(value)))
    }

    pub(super) fn unread(&self) -> impl Iterator<Item = &str> {
        let unread = self
            .taken
            .iter()
            .filter(|(_, is_read)| !is_read.load(Ordering::Relaxed));
        self.left
            .keys()
            .map(String::as_str)
            .chain(unread.map(|(name, _)| *name))
    }
}

/// Converts a request parameter's text or whole float to the JSON type that it stands for. Forms and query strings have only texts,
/// and some encoders write all numbers as floats.
fn retyped(given: &Value) -> Value {
    match (given.as_str(), given.as_f64()) {
        (Some(""), _) => Value::Null,
        (Some("true" | "True" | "TRUE"), _) => json!(true),
        (Some("false" | "False" | "FALSE"), _) => json!(false),
        (Some(text), _) => text.parse().map_or_else(|_| json!([text]), Value::Number),
        (_, Some(number)) if number.fract() == 0.0 => json!(number as i64),
        _ => given.clone(),
    }
}

/// One request parameter, which may be absent.
pub struct TrackedParameter<T> {
    /// The request parameter's name in AWS's API.
    pub name: &'static str,
    value: Option<T>,
    is_read: Option<Arc<AtomicBool>>,
}

impl<T> TrackedParameter<T> {
    /// The request parameter's value, if it is present.
    pub fn get(&self) -> Option<&T> {
        self.is_read.as_ref()?.store(true, Ordering::Relaxed);
        self.value.as_ref()
    }

    /// A copy of the request parameter's value, if it is present.
    pub fn cloned(&self) -> Option<T>
    where
        T: Clone,
    {
        self.get().cloned()
    }

    /// The parameter's value, or an error if it is missing.
    pub fn required(&self) -> Result<&T, ApiHandlerError> {
        self.get().ok_or(ApiHandlerError::Missing(self.name))
    }

    /// The request parameter's name and value, for building a JSON [`object`].
    pub fn entry(&self) -> Option<(&'static str, Value)>
    where
        T: Serialize,
    {
        self.get().map(|value| (self.name, json!(value)))
    }

    /// Parses the parameter into a more specific type. The error message may quote the value.
    pub fn parse<U: DeserializeOwned>(&self) -> Result<Option<U>, ApiHandlerError>
    where
        T: Serialize,
    {
        serde_json::from_value(json!(self.get())).map_err(|error| {
            ApiHandlerError::Invalid(format!("{} cannot be read: {error}.", self.name))
        })
    }

    /// As [`TrackedParameter::parse`], for one that must be there.
    pub fn parse_required<U: DeserializeOwned>(&self) -> Result<U, ApiHandlerError>
    where
        T: Serialize,
    {
        self.parse()?.ok_or(ApiHandlerError::Missing(self.name))
    }
}

impl TrackedParameter<String> {
    /// The request parameter's text, even if it is empty.
    pub fn text(&self) -> Option<&str> {
        self.get().map(String::as_str)
    }

    /// The request parameter's text, unless it is empty.
    pub fn non_empty(&self) -> Option<&str> {
        self.text().filter(|text| !text.is_empty())
    }

    /// The parameter's text, or an error if it is missing or empty.
    pub fn required_text(&self) -> Result<&str, ApiHandlerError> {
        self.non_empty().ok_or(ApiHandlerError::Missing(self.name))
    }

    /// Whether this filter parameter matches `value`. An absent or empty filter matches everything.
    pub fn admits(&self, value: &str) -> bool {
        self.non_empty().is_none_or(|requested| requested == value)
    }

    /// Rejects the request if this parameter has any value other than `offered`.
    pub fn only(&self, offered: &str) -> Result<(), ApiHandlerError> {
        let other = self.non_empty().filter(|requested| *requested != offered);
        other.map_or(Ok(()), |requested| {
            Err(ApiHandlerError::NotOffered(format!(
                "{} {requested:?}",
                self.name
            )))
        })
    }
}

impl TrackedParameter<bool> {
    /// Whether this Boolean parameter is present and true.
    pub fn is_true(&self) -> bool {
        self.get() == Some(&true)
    }
}

impl TrackedParameter<i64> {
    /// The parameter's number, or an error if it is outside `range`.
    pub fn within(&self, range: RangeInclusive<u64>) -> Result<Option<u64>, ApiHandlerError> {
        let outside = || {
            ApiHandlerError::Invalid(format!(
                "{} must be from {} to {}.",
                self.name,
                range.start(),
                range.end()
            ))
        };
        let check = |number: &i64| {
            u64::try_from(*number)
                .ok()
                .filter(|number| range.contains(number))
                .ok_or_else(outside)
        };
        self.get().map(check).transpose()
    }
}

impl<T> TrackedParameter<Vec<T>> {
    /// The items of a list parameter; empty if it is absent.
    pub fn items(&self) -> &[T] {
        self.get().map_or(&[], Vec::as_slice)
    }
}

/// Some parameters as an object, for records that keep them under AWS's names.
pub fn object(entries: impl IntoIterator<Item = Option<(&'static str, Value)>>) -> Value {
    entries.into_iter().flatten().collect()
}
