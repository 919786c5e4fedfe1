//! Tags that a request adds and removes.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{ApiHandlerError, TrackedParameter};
use crate::call_permissions::{RequiredPermission, with_tagging};
use crate::tags::check_tag_map;

/// A resource's tags: values by key.
pub type TagMap = BTreeMap<String, String>;

/// Keys and values, in any of the shapes that AWS's services have for them.
#[derive(Deserialize)]
#[serde(from = "TagListShape")]
pub struct TagList(pub Vec<(String, String)>);

#[derive(Deserialize)]
#[serde(untagged)]
enum TagListShape {
    List(Vec<TagPair>),
    Map(TagMap),
}

#[derive(Deserialize)]
struct TagPair {
    #[serde(rename = "Key", alias = "TagKey")]
    key: String,
    #[serde(rename = "Value", alias = "TagValue", default)]
    value: String,
}

impl From<TagListShape> for TagList {
    fn from(shapes: TagListShape) -> TagList {
        TagList(match shapes {
            TagListShape::List(pairs) => pairs
                .into_iter()
                .map(|pair| (pair.key, pair.value))
                .collect(),
            TagListShape::Map(map) => map.into_iter().collect(),
        })
    }
}

/// The change that one request makes to a resource's tags.
pub struct TagChange<'a> {
    /// The tags to set.
    pub added: TagMap,
    removed: &'a [String],
}

impl<'a> TagChange<'a> {
    /// Checks the added tags against AWS's bounds.
    pub fn read(
        tags: &TrackedParameter<TagList>,
        keys: &'a TrackedParameter<Vec<String>>,
    ) -> Result<TagChange<'a>, ApiHandlerError> {
        let added = tags
            .get()
            .into_iter()
            .flat_map(|list| list.0.clone())
            .collect();
        check_tag_map(&added).map_err(ApiHandlerError::Invalid)?;
        Ok(TagChange {
            added,
            removed: keys.items(),
        })
    }

    /// A resource's tags after the change.
    pub fn apply(&self, before: &TagMap) -> Result<TagMap, ApiHandlerError> {
        let mut tags = before.clone();
        tags.extend(self.added.clone());
        tags.retain(|key, _| !self.removed.contains(key));
        check_tag_map(&tags).map_err(ApiHandlerError::Invalid)?;
        Ok(tags)
    }

    /// The IAM permissions that a call requires: `own` for the operation itself, and those for adding and removing tags.
    #[must_use]
    pub fn needs(&self, own: RequiredPermission) -> Vec<RequiredPermission> {
        with_tagging(own, &self.added, self.removed)
    }
}
