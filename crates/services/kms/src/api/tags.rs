//! The tags of a key.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use quorate_wire::tags::check_tag_map;

use super::refusal::{Refusal, Reply};
use super::request::Request;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    tag_key: String,
    tag_value: String,
}

impl Request<'_> {
    pub(super) fn added_tags(&self) -> Result<BTreeMap<String, String>, Refusal> {
        let tags: Vec<Tag> = self.optional("Tags")?.unwrap_or_default();
        let tags = tags
            .into_iter()
            .map(|tag| (tag.tag_key, tag.tag_value))
            .collect();
        check_tag_map(&tags).map_err(Refusal::Tags)?;
        Ok(tags)
    }

    pub(super) async fn tag(&self) -> Reply {
        let stored = self.living_key("KeyId")?;
        let mut tags = stored.record.tags.clone();
        tags.extend(self.added_tags()?);
        check_tag_map(&tags).map_err(Refusal::Tags)?;
        self.change(&stored, |key| key.tags = tags).await
    }

    pub(super) async fn untag(&self) -> Reply {
        let removed: Vec<String> = self.required("TagKeys")?;
        self.change(&self.living_key("KeyId")?, |key| {
            key.tags.retain(|name, _| !removed.contains(name))
        })
        .await
    }

    pub(super) fn list_tags(&self) -> Reply {
        let tags = self.key()?.record.tags.into_iter();
        self.page(
            "Tags",
            tags.map(|(name, value)| (name.clone(), json!({ "TagKey": name, "TagValue": value }))),
        )
    }
}
