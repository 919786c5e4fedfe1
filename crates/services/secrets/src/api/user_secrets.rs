//! Users' own secrets: versions with stages, tags, and deletion after a recovery window. They do not rotate.

use std::collections::BTreeMap;

use quorate_wire::framework::{ApiHandlerError, by_position, date, require};
use rand::distr::{Alphanumeric, SampleString};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{Record, StoredRecord, Txn};
use quorate_kms::{bind, require_usable};

use super::errors;
use super::service::{CURRENT, PREVIOUS, SecretsRequest};
use crate::api::model::Op;
use crate::master_user_secret::MasterPasswordVersion;

/// The most secrets in a region. Every process of a region holds a copy of the catalog.
const SECRETS_MAX: usize = 1_000;
const RECORD_BYTES_MAX: usize = 256 << 10;
/// AWS's size limit of a secret's value.
const VALUE_BYTES_MAX: usize = 65_536;

/// A secret. Id in the catalog: its name.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct UserSecret {
    /// The random suffix of the secret's ARN.
    suffix: String,
    created_at: UnixMillis,
    changed_at: UnixMillis,
    pub(crate) goes_at: Option<UnixMillis>,
    description: Option<String>,
    /// The secret's KMS key, as the user named it.
    key: Option<String>,
    /// The KMS key that the user's alias or id resolved to when it was set.
    #[serde(default)]
    pub(super) bound_key: Option<String>,
    tags: BTreeMap<String, String>,
    /// The id of each stage's version. A version without a stage is dropped.
    stages: BTreeMap<String, String>,
    versions: BTreeMap<String, UserSecretVersion>,
}

#[derive(Clone, Serialize, Deserialize)]
struct UserSecretVersion {
    created_at: UnixMillis,
    /// The request parameter that held this version of the secret's value: `SecretString` or `SecretBinary`.
    member: String,
    value: String,
}

impl Record for UserSecret {
    const TABLE: &'static str = "secrets/secret";
    const VERSION: u32 = 1;
}

impl UserSecret {
    fn stages_of(&self, version: &str) -> Vec<&String> {
        self.stages
            .iter()
            .filter(|(_, its)| *its == version)
            .map(|(stage, _)| stage)
            .collect()
    }

    fn move_stage(&mut self, stage: &str, to: &str) {
        if let Some(from) = self.stages.insert(stage.to_owned(), to.to_owned())
            && stage == CURRENT
            && from != to
        {
            self.stages.insert(PREVIOUS.to_owned(), from);
        }
    }

    fn require_live(&self) -> Result<(), ApiHandlerError> {
        let why =
            "You can't perform this operation on the secret because it was marked for deletion.";
        self.goes_at.map_or(Ok(()), |_| {
            Err(ApiHandlerError::coded("InvalidRequestException", why))
        })
    }
}

impl SecretsRequest<'_> {
    /// The secret that the request names, if it is a user's.
    pub(super) fn own(&self) -> Result<Option<StoredRecord<UserSecret>>, ApiHandlerError> {
        let requested = self.input.secret_id.text().unwrap_or_default();
        let view = self.catalog.view();
        let Some(rest) = requested.strip_prefix(&self.arn("")) else {
            return Ok(view.read(requested)?);
        };
        let (name, suffix) = rest.rsplit_once('-').unwrap_or_default();
        Ok(view
            .read::<UserSecret>(name)?
            .filter(|stored| stored.record.suffix == suffix)
            .or(view.read(rest)?))
    }

    pub(super) async fn answer_own(
        &self,
        operation: Op,
        stored: &StoredRecord<UserSecret>,
    ) -> Result<Value, ApiHandlerError> {
        let name = &stored.id;
        let mut secret = stored.record.clone();
        let answer = match operation {
            Op::GetSecretValue => return Ok(self.signed(name, &secret, self.own_value(&secret)?)),
            Op::DescribeSecret => return Ok(self.own_entry(stored, "VersionIdsToStages")),
            Op::GetResourcePolicy => return Ok(self.signed(name, &secret, json!({}))),
            Op::ListSecretVersionIds => {
                let versions = secret.versions.iter().map(|(id, it)| {
                    json!({
                        "VersionId": id,
                        "VersionStages": secret.stages_of(id),
                        "CreatedDate": date(it.created_at),
                    })
                });
                let (page, next) = self.pager()?.cut(by_position(versions));
                return Ok(self.signed(
                    name,
                    &secret,
                    json!({ "Versions": page, "NextToken": next }),
                ));
            }
            Op::PutSecretValue | Op::UpdateSecret | Op::TagResource | Op::UntagResource => {
                self.change(&mut secret)?
            }
            Op::UpdateSecretVersionStage => self.change_stage(&mut secret)?,
            Op::RestoreSecret => {
                secret.goes_at = None;
                json!({})
            }
            Op::DeleteSecret => {
                let days = self
                    .input
                    .recovery_window_in_days
                    .parse()?
                    .unwrap_or(30_u64);
                require((7..=30).contains(&days), || {
                    "RecoveryWindowInDays value must be between 7 and 30 days (inclusive).".into()
                })?;
                if self.input.force_delete_without_recovery.is_true() {
                    self.catalog.commit(Txn::new().remove(stored)).await?;
                    return Ok(self.signed(
                        name,
                        &secret,
                        json!({ "DeletionDate": date(UnixMillis::now()) }),
                    ));
                }
                json!({ "DeletionDate": date(*secret.goes_at.get_or_insert(UnixMillis(UnixMillis::now().0 + days * 86_400_000))) })
            }
            other => return Err(errors::not_offered(other)),
        };
        self.catalog
            .commit(Txn::new().replace(stored, settled(&mut secret)?))
            .await?;
        Ok(self.signed(name, &secret, answer))
    }

    pub(super) async fn create(&self) -> Result<Value, ApiHandlerError> {
        let name = self.input.name.text().unwrap_or_default();
        let is_name = (1..=512).contains(&name.len())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "/_+=.@-".contains(c));
        require(is_name, || {
            "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@".into()
        })?;

        let all = self.catalog.list::<UserSecret>().await?;
        if let Some(StoredRecord { record, .. }) = all.iter().find(|stored| stored.id == name) {
            record.require_live()?;
            // A known `ClientRequestToken` means that an SDK is retrying a call whose response was lost.
            if self
                .input
                .client_request_token
                .text()
                .is_some_and(|token| record.versions.contains_key(token))
            {
                return Ok(self.signed(name, record, self.change(&mut record.clone())?));
            }
            return Err(ApiHandlerError::Conflict(format!(
                "The operation failed because the secret {name} already exists."
            )));
        }
        if all.len() >= SECRETS_MAX {
            return Err(ApiHandlerError::Quota(format!(
                "A region has at most {SECRETS_MAX} secrets."
            )));
        }
        let mut secret = UserSecret {
            suffix: Alphanumeric.sample_string(&mut rand::rng(), 6),
            created_at: UnixMillis::now(),
            ..UserSecret::default()
        };
        let answer = self.change(&mut secret)?;
        self.catalog
            .commit(Txn::new().insert(name, settled(&mut secret)?))
            .await?;
        Ok(self.signed(name, &secret, answer))
    }

    /// Applies the request's description, KMS key, tags and value, where present.
    fn change(&self, secret: &mut UserSecret) -> Result<Value, ApiHandlerError> {
        secret.require_live()?;
        secret.description = self
            .input
            .description
            .cloned()
            .or(secret.description.take());
        self.change_key(secret)?;
        secret.tags = self.tag_change()?.apply(&secret.tags)?;
        let (member, value, bytes) = match (
            self.input.secret_string.text(),
            self.input.secret_binary.text(),
        ) {
            (None, None) => return Ok(json!({})),
            (Some(text), None) => ("SecretString", text, text.len()),
            (None, Some(base64)) => (
                "SecretBinary",
                base64,
                base64.trim_end_matches('=').len() * 3 / 4,
            ),
            _ => {
                return Err(ApiHandlerError::Invalid(
                    "You can't specify both a binary secret value and a string secret value."
                        .into(),
                ));
            }
        };
        require_usable(self.catalog.view(), secret.bound_key.as_deref())
            .map_err(errors::of_encryption)?;
        require(bytes <= VALUE_BYTES_MAX, || {
            "A secret's value has at most 65536 bytes.".into()
        })?;
        let id = self
            .input
            .client_request_token
            .cloned()
            .unwrap_or_else(|| MasterPasswordVersion::random().id);
        match secret.versions.get(&id) {
            Some(known) if known.value == value => {}
            Some(_) => {
                return Err(ApiHandlerError::Conflict(
                    "You can't modify an existing version, you can only create a new version."
                        .into(),
                ));
            }
            None => {
                secret.versions.insert(
                    id.clone(),
                    UserSecretVersion {
                        created_at: UnixMillis::now(),
                        member: member.to_owned(),
                        value: value.to_owned(),
                    },
                );
                let mut stages: Vec<String> =
                    self.input.version_stages.cloned().unwrap_or_default();
                if stages.is_empty() || secret.stages.is_empty() {
                    stages.push(CURRENT.to_owned());
                }
                stages
                    .iter()
                    .for_each(|stage| secret.move_stage(stage, &id));
            }
        }
        Ok(json!({ "VersionId": id, "VersionStages": secret.stages_of(&id) }))
    }

    fn change_key(&self, secret: &mut UserSecret) -> Result<(), ApiHandlerError> {
        if let Some(name) = self.input.kms_key_id.cloned() {
            require_usable(self.catalog.view(), secret.bound_key.as_deref())
                .map_err(errors::of_decryption)?;
            secret.bound_key =
                Some(bind(self.catalog.view(), &name).map_err(errors::of_encryption)?);
            secret.key = Some(name);
        }
        Ok(())
    }

    fn change_stage(&self, secret: &mut UserSecret) -> Result<Value, ApiHandlerError> {
        secret.require_live()?;
        let stage = self.input.version_stage.text().unwrap_or_default();
        let to = self.input.move_to_version_id.text();
        let holder = secret.stages.get(stage).map(String::as_str);
        require(
            holder == self.input.remove_from_version_id.text() || holder == to,
            || "RemoveFromVersionId must name the version that has the staging label.".into(),
        )?;
        require(to.is_some() || stage != CURRENT, || {
            "You can only move staging label AWSCURRENT to a different secret version.".into()
        })?;
        match to {
            Some(to) if secret.versions.contains_key(to) => secret.move_stage(stage, to),
            Some(_) => return Err(errors::no_version()),
            None => drop(secret.stages.remove(stage)),
        }
        Ok(json!({}))
    }

    fn own_value(&self, secret: &UserSecret) -> Result<Value, ApiHandlerError> {
        secret.require_live()?;
        require_usable(self.catalog.view(), secret.bound_key.as_deref())
            .map_err(errors::of_decryption)?;
        let stage = self.input.version_stage.text();
        let requested = self.input.version_id.text();
        let staged = secret
            .stages
            .get(stage.unwrap_or(CURRENT))
            .map(String::as_str);
        let id = requested
            .or(staged)
            .filter(|id| stage.is_none() || Some(*id) == staged);
        let (id, version) = id
            .and_then(|id| secret.versions.get_key_value(id))
            .ok_or_else(errors::no_version)?;
        Ok(
            json!({ "VersionId": id, &version.member: version.value, "VersionStages": secret.stages_of(id), "CreatedDate": date(version.created_at) }),
        )
    }

    /// Describes a user's secret. `stages` is the field name for its version stages, which differs between lists and
    /// descriptions.
    pub(super) fn own_entry(
        &self,
        StoredRecord { id, record, .. }: &StoredRecord<UserSecret>,
        stages: &str,
    ) -> Value {
        let entry = json!({
            "Description": record.description, "KmsKeyId": record.key, "RotationEnabled": false,
            "CreatedDate": date(record.created_at), "LastChangedDate": date(record.changed_at), "DeletedDate": record.goes_at.map(date),
            "Tags": Vec::from_iter(record.tags.iter().map(|(key, value)| json!({ "Key": key, "Value": value }))),
            stages: BTreeMap::from_iter(record.versions.keys().map(|version| (version, record.stages_of(version)))),
        });
        self.signed(id, record, entry)
    }

    fn signed(&self, name: &str, secret: &UserSecret, mut answer: Value) -> Value {
        answer["ARN"] = json!(self.arn(&format!("{name}-{}", secret.suffix)));
        answer["Name"] = json!(name);
        answer
    }
}

/// Prepares a secret for storing: sets its change time, drops versions without a stage, and checks its size.
fn settled(secret: &mut UserSecret) -> Result<&UserSecret, ApiHandlerError> {
    secret.changed_at = UnixMillis::now();
    secret
        .versions
        .retain(|id, _| secret.stages.values().any(|staged| staged == id));

    require(json!(secret).to_string().len() <= RECORD_BYTES_MAX, || {
        "A secret has at most 256 KiB, with all its versions.".into()
    })?;
    Ok(secret)
}

/// The catalog key prefixes of users' secrets and of RDS-managed secrets.
pub fn tables() -> [String; 2] {
    [
        quorate_control::key_of::<UserSecret>(""),
        quorate_control::key_of::<crate::master_user_secret::MasterUserSecret>(""),
    ]
}
