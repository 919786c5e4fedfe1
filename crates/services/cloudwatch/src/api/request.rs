//! One call, and its members.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::refusal::Refusal;
use crate::region::WatchRegion;

pub(super) struct Request<'a> {
    pub(super) region: &'a WatchRegion,
    pub(super) body: Value,
}

impl Request<'_> {
    pub(super) fn whole<T: DeserializeOwned>(&self) -> Result<T, Refusal> {
        T::deserialize(&self.body)
            .map_err(|error| Refusal::Invalid(format!("The request cannot be read: {error}.")))
    }

    pub(super) fn optional<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Refusal> {
        Option::deserialize(&self.body[name])
            .map_err(|error| Refusal::Invalid(format!("{name} cannot be read: {error}.")))
    }

    pub(super) fn required<T: DeserializeOwned>(&self, name: &str) -> Result<T, Refusal> {
        self.optional(name)?
            .ok_or_else(|| Refusal::Invalid(format!("The request needs {name}.")))
    }

    /// The number of items that earlier pages had.
    pub(super) fn offset(&self) -> Result<usize, Refusal> {
        let token = self
            .optional::<String>("NextToken")?
            .filter(|token| !token.is_empty());
        let offset = token.map_or(Ok(0), |token| token.parse::<u32>());
        offset
            .map(|offset| offset as usize)
            .map_err(|_| Refusal::InvalidValue("The NextToken is not valid.".into()))
    }
}
