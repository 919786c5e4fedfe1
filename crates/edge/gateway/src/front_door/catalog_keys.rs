//! Access keys as the catalog keeps them. Each signed request looks one up.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::{AccountId, RegionName, UnixMillis};
use quorate_control::{Record, View};
use quorate_wire::sigv4::Secret;

use super::keys::{AccessKey, AccessKeys};

/// An access key. Id in the catalog: the access key id. The secret is kept as it is: signatures are computed from it.
#[derive(Clone, Serialize, Deserialize)]
pub struct AccessKeyRecord {
    /// The secret access key.
    pub secret: String,
    /// Whose key it is.
    pub account: AccountId,
    /// When it was made.
    pub created_at: UnixMillis,
}

impl Record for AccessKeyRecord {
    const TABLE: &'static str = "iam/access-key";
    const VERSION: u32 = 1;
}

/// Looks keys up in the views of all regions that a gateway serves, or of a node's own.
pub struct CatalogKeys {
    /// The regions, by name.
    pub views: BTreeMap<RegionName, View>,
}

impl AccessKeys for CatalogKeys {
    fn find(&self, access_key_id: &str) -> Option<AccessKey> {
        self.views.values().find_map(|view| {
            let record = view.read::<AccessKeyRecord>(access_key_id).ok()??.record;
            Some(AccessKey {
                secret: Secret::new(record.secret),
                account: record.account,
            })
        })
    }
}
