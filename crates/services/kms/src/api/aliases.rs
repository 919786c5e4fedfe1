//! Aliases of keys.

use quorate_wire::framework::{ApiHandlerError, OperationResult, date};
use serde_json::json;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use super::errors::quota;
use super::request::{KmsRequest, MANAGED};
use crate::key_identifiers::Alias;

const ALIASES_OF_KEY_MAX: usize = 50;
const NAME_BYTES_MAX: usize = 256;
const NAME_RULE: &str = "An alias begins with alias/, and has at most 256 letters, digits, and the characters /_-. \
    The prefix alias/aws/ is reserved.";

impl KmsRequest<'_> {
    fn alias_name(&self) -> Result<&str, ApiHandlerError> {
        let name: &str = self.input.alias_name.required()?;
        let is_valid = name.len() <= NAME_BYTES_MAX
            && name
                .strip_prefix("alias/")
                .is_some_and(|rest| !rest.is_empty() && !rest.starts_with("aws/"))
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "/_-".contains(c));
        is_valid
            .then_some(name)
            .ok_or_else(|| ApiHandlerError::coded("InvalidAliasNameException", NAME_RULE))
    }

    fn alias(&self) -> Result<StoredRecord<Alias>, ApiHandlerError> {
        let name = self.alias_name()?;
        self.view().read(name)?.ok_or_else(|| {
            ApiHandlerError::NotFound(format!("Alias {} is not found.", self.arn(name)))
        })
    }

    /// The id of the key that gets an alias, and a transaction that requires the key to be unchanged.
    fn alias_target(&self) -> Result<(String, Txn), ApiHandlerError> {
        let key = self.living_key(&self.input.target_key_id)?;
        if self
            .view()
            .select(|alias: &Alias| alias.target == key.id)?
            .len()
            >= ALIASES_OF_KEY_MAX
        {
            return Err(quota(ALIASES_OF_KEY_MAX, "aliases of a key"));
        }
        Ok((key.id.clone(), Txn::new().require(&key)))
    }

    pub(super) async fn create_alias(&self) -> OperationResult {
        let name = self.alias_name()?;
        let now = UnixMillis::now();
        if self.view().revision_of::<Alias>(name).is_some() {
            return Err(ApiHandlerError::Conflict(format!(
                "An alias with the name {} already exists",
                self.arn(name)
            )));
        }
        let (target, txn) = self.alias_target()?;
        let alias = Alias {
            arn: self.arn(name),
            target,
            created_at: now,
            updated_at: now,
        };
        self.catalog.commit(txn.insert(name, &alias)).await?;
        Ok(json!({}))
    }

    pub(super) async fn update_alias(&self) -> OperationResult {
        let (stored, (target, txn)) = (self.alias()?, self.alias_target()?);
        let alias = Alias {
            target,
            updated_at: UnixMillis::now(),
            ..stored.record.clone()
        };
        self.catalog.commit(txn.replace(&stored, &alias)).await?;
        Ok(json!({}))
    }

    pub(super) async fn delete_alias(&self) -> OperationResult {
        self.catalog
            .commit(Txn::new().remove(&self.alias()?))
            .await?;
        Ok(json!({}))
    }

    pub(super) fn list_aliases(&self) -> OperationResult {
        let key = self
            .input
            .key_id
            .text()
            .map(|name| self.any_key(name))
            .transpose()?;
        let own =
            self.view()
                .list::<Alias>()?
                .into_iter()
                .map(|StoredRecord { id, record, .. }| {
                    let view = json!({
                        "AliasName": id,
                        "AliasArn": record.arn,
                        "TargetKeyId": record.target,
                        "CreationDate": date(record.created_at),
                        "LastUpdatedDate": date(record.updated_at),
                    });
                    (id, view)
                });
        // Omit Quorate's AWS-managed aliases when the list is merged with that of the external KMS endpoint, which has its own.
        let managed = MANAGED
            .into_iter()
            .filter(|_| !self.is_joined())
            .map(|name| {
                (
                    name.to_owned(),
                    json!({ "AliasName": name, "AliasArn": self.arn(name), "TargetKeyId": name }),
                )
            });
        let wanted = own
            .chain(managed)
            .filter(|(_, view)| key.as_ref().is_none_or(|key| view["TargetKeyId"] == key.id));
        self.page("Aliases", wanted)
    }
}
