//! Permissions on a key, for KMS's own calls and for the services that use a key for their caller.

use quorate_control::{CatalogError, StoredRecord, View};
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::call_permissions::{CallerAllowRequirement, OwnerDataToFetch, condition_keys};

use crate::key::{KmsKey, SYMMETRIC};
use crate::key_identifiers::{Alias, find};

/// Adds the condition keys that are the same for all our KMS keys, such as the key spec and usage.
pub(crate) fn with_spec(need: RequiredPermission) -> RequiredPermission {
    need.key(condition_keys::kms::KeySpec, [SYMMETRIC])
        .key(condition_keys::kms::CustomerMasterKeySpec, [SYMMETRIC])
        .key(condition_keys::kms::KeyUsage, ["ENCRYPT_DECRYPT"])
        .key(
            condition_keys::kms::CustomerMasterKeyUsage,
            ["ENCRYPT_DECRYPT"],
        )
        .key(condition_keys::kms::KeyOrigin, ["AWS_KMS"])
        .key(condition_keys::kms::MultiRegion, [false])
}

pub(crate) fn on_key(
    view: &View,
    operation: &str,
    key: &StoredRecord<KmsKey>,
) -> Result<RequiredPermission, CatalogError> {
    with_key(
        view,
        RequiredPermission::new(format!("kms:{operation}"), &key.record.arn),
        key,
    )
}

/// The ARN of the key that a request names in any way. A key that this region does not have keeps the request's name.
///
/// # Errors
/// When the catalog's records cannot be read.
pub fn key_arn(view: &View, name: Option<&str>) -> Result<Option<String>, CatalogError> {
    let Some(name) = name else { return Ok(None) };
    let key = find::<KmsKey>(view, name)?;
    Ok(Some(
        key.map_or_else(|| name.to_owned(), |it| it.record.arn),
    ))
}

/// Adds the KMS key's policy, tags and aliases to a required permission. A key that this region does not have needs no
/// permission.
///
/// # Errors
/// When the catalog's records cannot be read.
pub fn complete(
    view: &View,
    need: RequiredPermission,
) -> Result<Vec<RequiredPermission>, CatalogError> {
    let key = find::<KmsKey>(view, &need.resource)?;
    key.map(|key| with_key(view, need, &key))
        .into_iter()
        .collect()
}

fn with_key(
    view: &View,
    mut need: RequiredPermission,
    key: &StoredRecord<KmsKey>,
) -> Result<RequiredPermission, CatalogError> {
    // Use the key's own ARN: the request may have named an alias.
    need.resource.clone_from(&key.record.arn);
    let aliases = view.select(|alias: &Alias| alias.target == key.id)?;
    Ok(with_spec(need)
        .key(
            condition_keys::kms::ResourceAliases,
            aliases.iter().map(|alias| &alias.id),
        )
        .resource_tags(&key.record.tags)
        .under(Some(key.record.access.evaluated())))
}

pub(crate) fn with_context<'a>(
    need: RequiredPermission,
    context: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> RequiredPermission {
    context.into_iter().fold(
        need.key(condition_keys::kms::EncryptionAlgorithm, [SYMMETRIC]),
        |need, (name, value)| {
            need.key(condition_keys::kms::EncryptionContextKeys, [name])
                .tags(condition_keys::kms::EncryptionContext, [(name, value)])
        },
    )
}

/// An AWS service that uses a KMS key on its caller's behalf, as in the condition key `kms:ViaService`.
pub struct CallingService<'a> {
    /// The name of the service that uses the key, as in `rds`.
    pub service: &'a str,
    /// The encryption context that AWS's service would send.
    pub context: &'a [(&'a str, &'a str)],
}

impl CallingService<'_> {
    /// The operations that a caller needs to encrypt a resource with a KMS key.
    pub const ATTACH: &'static [&'static str] = &["DescribeKey", "CreateGrant"];

    /// The permissions that the caller needs on a KMS key. A default key, or one that this region does not have, needs none.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn needs(
        &self,
        view: &View,
        key: Option<&str>,
        operations: &[&str],
    ) -> Result<Vec<RequiredPermission>, CatalogError> {
        let Some(key) = key
            .map(|name| find::<KmsKey>(view, name))
            .transpose()?
            .flatten()
        else {
            return Ok(Vec::new());
        };
        let need = |operation: &&str| Ok(self.describe(on_key(view, operation, &key)?));
        operations.iter().map(need).collect()
    }

    /// The permissions on the service's default key, if `key` names no other. Its key policy allows everybody who comes through
    /// the service, so only a Deny refuses.
    #[must_use]
    pub fn default_key_needs(
        &self,
        region: &str,
        account: &str,
        key: Option<&str>,
        operations: &[&str],
    ) -> Vec<RequiredPermission> {
        let alias = format!("alias/aws/{}", self.service);
        if key.is_some_and(|name| !name.is_empty() && !name.ends_with(&alias)) {
            return Vec::new();
        }
        let need = |operation: &&str| {
            let need = RequiredPermission::new(
                format!("kms:{operation}"),
                format!("arn:aws:kms:{region}:{account}:{alias}"),
            );
            let need = with_spec(need).key(condition_keys::kms::ResourceAliases, [&alias]);
            self.describe(need)
                .demanding(CallerAllowRequirement::NoDenyIfStrict)
        };
        operations.iter().map(need).collect()
    }

    /// The permissions needed on the key of data that is restored, copied or replicated.
    ///
    /// # Errors
    /// When the catalog's records cannot be read.
    pub fn source_needs(
        &self,
        view: &View,
        key: Option<&str>,
        operations: &[&str],
    ) -> Result<Vec<RequiredPermission>, CatalogError> {
        let needs = self.needs(view, key, operations)?.into_iter();
        Ok(needs
            .map(|need| need.demanding(CallerAllowRequirement::AllowIfStrict))
            .collect())
    }

    /// The permission needed on the KMS key of restored, copied or replicated data, when that key may be in another region.
    #[must_use]
    pub fn foreign_need(&self, key_arn: &str, operation: &str) -> RequiredPermission {
        let need = self.describe(RequiredPermission::new(format!("kms:{operation}"), key_arn));
        need.demanding(CallerAllowRequirement::AllowIfStrict)
            .looked_up(OwnerDataToFetch::Resource)
    }

    fn describe(&self, need: RequiredPermission) -> RequiredPermission {
        let region = need.resource.split(':').nth(3).unwrap_or_default();
        let endpoint = format!("{}.{region}.amazonaws.com", self.service);
        let is_grant = need.action == "kms:CreateGrant";
        with_context(need, self.context.iter().copied())
            .via(self.service)
            .key(condition_keys::kms::ViaService, [endpoint])
            .key(
                condition_keys::kms::GrantIsForAWSResource,
                is_grant.then_some(true),
            )
    }
}
