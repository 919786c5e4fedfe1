//! The tags of a key.

use quorate_wire::framework::{ApiHandlerError, OperationResult, TagChange};
use serde_json::json;

use super::errors::invalid_tags;
use super::request::KmsRequest;

impl KmsRequest<'_> {
    pub(super) fn tag_change(&self) -> Result<TagChange<'_>, ApiHandlerError> {
        TagChange::read(&self.input.tags, &self.input.tag_keys).map_err(invalid_tags)
    }

    pub(super) async fn change_tags(&self) -> OperationResult {
        let stored = self.living_key(&self.input.key_id)?;
        let tags = self
            .tag_change()?
            .apply(&stored.record.tags)
            .map_err(invalid_tags)?;
        self.change(&stored, |key| key.tags = tags).await
    }

    pub(super) fn list_tags(&self) -> OperationResult {
        let tags = self.key()?.record.tags.into_iter();
        self.page(
            "Tags",
            tags.map(|(name, value)| (name.clone(), json!({ "TagKey": name, "TagValue": value }))),
        )
    }
}
