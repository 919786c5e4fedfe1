//! Rights on a key, for KMS's own calls and for the services that use a key for their caller.

use quorate_control::{CatalogError, Stored, View};
use quorate_wire::access::Need;

use crate::key::{KmsKey, SYMMETRIC};
use crate::names::{Alias, find};

/// Adds the condition keys that all our keys have alike.
pub(crate) fn with_spec(need: Need) -> Need {
    need.key("kms:KeySpec", [SYMMETRIC])
        .key("kms:CustomerMasterKeySpec", [SYMMETRIC])
        .key("kms:KeyUsage", ["ENCRYPT_DECRYPT"])
        .key("kms:CustomerMasterKeyUsage", ["ENCRYPT_DECRYPT"])
        .key("kms:KeyOrigin", ["AWS_KMS"])
        .key("kms:MultiRegion", [false])
}

pub(crate) fn on_key(
    view: &View,
    operation: &str,
    key: &Stored<KmsKey>,
) -> Result<Need, CatalogError> {
    let aliases = view.select(|alias: &Alias| alias.target == key.id)?;
    Ok(
        with_spec(Need::new(format!("kms:{operation}"), &key.record.arn))
            .key("kms:ResourceAliases", aliases.iter().map(|alias| &alias.id))
            .resource_tags(&key.record.tags)
            .under(Some(key.record.access.judged())),
    )
}

pub(crate) fn with_context<'a>(
    need: Need,
    context: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Need {
    context.into_iter().fold(
        need.key("kms:EncryptionAlgorithm", [SYMMETRIC]),
        |need, (name, value)| {
            need.key("kms:EncryptionContextKeys", [name])
                .key(&format!("kms:EncryptionContext:{name}"), [value])
        },
    )
}

/// A service that uses a key for its caller.
pub struct Via<'a> {
    /// As in `rds`.
    pub service: &'a str,
    /// The encryption context that AWS's service would send.
    pub context: &'a [(&'a str, &'a str)],
}

impl Via<'_> {
    /// The operations that a caller needs to put a resource under a key.
    pub const ATTACH: &'static [&'static str] = &["DescribeKey", "CreateGrant"];

    /// The caller's needs on a key. A foreign or managed key has none.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn needs(
        &self,
        view: &View,
        key: Option<&str>,
        operations: &[&str],
    ) -> Result<Vec<Need>, CatalogError> {
        let Some(key) = key
            .map(|name| find::<KmsKey>(view, name))
            .transpose()?
            .flatten()
        else {
            return Ok(Vec::new());
        };
        let region = key.record.arn.split(':').nth(3).unwrap_or_default();
        let need = |operation: &&str| {
            Ok(
                with_context(on_key(view, operation, &key)?, self.context.iter().copied())
                    .key(
                        "kms:ViaService",
                        [format!("{}.{region}.amazonaws.com", self.service)],
                    )
                    .key(
                        "kms:GrantIsForAWSResource",
                        (*operation == "CreateGrant").then_some(true),
                    ),
            )
        };
        operations.iter().map(need).collect()
    }
}
