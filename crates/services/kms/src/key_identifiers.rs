//! The four names of a key: its id, its ARN, an alias, and an alias's ARN.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Record, StoredRecord, View};

use crate::key::KmsKey;

/// An alias. Id in the catalog: its name, as in `alias/shop`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Alias {
    pub(crate) arn: String,
    /// The id of the KMS key that the alias points to.
    pub(crate) target: String,
    pub(crate) created_at: UnixMillis,
    pub(crate) updated_at: UnixMillis,
}

impl Record for Alias {
    const TABLE: &'static str = "kms/alias";
    const VERSION: u32 = 1;
}

/// A record that the catalog keeps under a key's id.
pub(crate) trait KeyScopedRecord: Record {
    fn key_arn(&self) -> &str;
}

impl KeyScopedRecord for KmsKey {
    fn key_arn(&self) -> &str {
        &self.arn
    }
}

/// Finds a KMS key's record by any of the key's names. An ARN of another region or account matches nothing, whatever its key id.
pub(crate) fn find<R: KeyScopedRecord>(
    view: &View,
    name: &str,
) -> Result<Option<StoredRecord<R>>, CatalogError> {
    let resource = name.rsplit_once(':').map_or(name, |(_, resource)| resource);
    let is_meant = |arn: &str| name == resource || name == arn;
    if resource.starts_with("alias/") {
        let alias = view
            .read::<Alias>(resource)?
            .filter(|alias| is_meant(&alias.record.arn));
        return alias.map_or(Ok(None), |alias| view.read(&alias.record.target));
    }
    let found = view.read::<R>(resource.strip_prefix("key/").unwrap_or(resource))?;
    Ok(found.filter(|found| is_meant(found.record.key_arn())))
}
