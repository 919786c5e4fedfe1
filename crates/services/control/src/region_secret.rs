//! Secrets that all nodes of a region share.

use serde::{Deserialize, Serialize};

use crate::{Catalog, CatalogError, Record, Txn, retry};

/// A secret that is made once and never changes. Id in the catalog: its purpose.
#[derive(Clone, Serialize, Deserialize)]
pub struct NamedRegionSecret {
    /// The value of the secret that the region's nodes share.
    pub text: String,
}

impl Record for NamedRegionSecret {
    const TABLE: &'static str = "region/secret";
    const VERSION: u32 = 1;
}

impl NamedRegionSecret {
    /// Returns the region's shared secret for `purpose`. If the region has none yet, stores `fresh` as that secret.
    ///
    /// # Errors
    /// The catalog's errors. A secret that is already in the local catalog view needs no quorum.
    pub async fn agree(
        catalog: &Catalog,
        purpose: &str,
        fresh: String,
    ) -> Result<String, CatalogError> {
        if let Some(known) = catalog.view().read::<NamedRegionSecret>(purpose)? {
            return Ok(known.record.text);
        }
        let fresh = NamedRegionSecret { text: fresh };
        retry(|| async {
            if let Some(known) = catalog.read::<NamedRegionSecret>(purpose).await? {
                return Ok(known.record.text);
            }
            catalog.commit(Txn::new().insert(purpose, &fresh)).await?;
            Ok(fresh.text.clone())
        })
        .await
    }
}
