//! The Secrets Manager operations on the secrets that hold RDS master passwords.

use std::time::Duration;

use quorate_wire::framework::{ApiHandlerError, OperationResult, by_position, date, require};
use serde_json::{Map, Value, json};

use quorate_base::{Arn, UnixMillis};
use quorate_control::{StoredRecord, Txn, retry};
use quorate_kms::require_usable;

use super::errors;
use super::service::{CURRENT, PREVIOUS, SecretsRequest};
use crate::api::model::Op;
use crate::master_user_secret::{MasterPasswordVersion, MasterUserSecret, name_of};
use crate::owning_databases::OwningDatabase;
use crate::rotation_schedule::RotationSchedule;

const PENDING: &str = "AWSPENDING";
/// For so long after a rotation, readers wait for the new password rather than get one that is about to stop working.
const ROTATION_WAIT_MS: u64 = 5_000;
const POLL_PAUSE: Duration = Duration::from_millis(20);

impl SecretsRequest<'_> {
    pub(super) async fn answer_managed(&self, operation: Op) -> OperationResult {
        match operation {
            Op::GetSecretValue => self.value().await,
            Op::DescribeSecret => self.describe().await,
            Op::ListSecretVersionIds => self.versions().await,
            Op::GetResourcePolicy => self.policy().await,
            Op::RotateSecret => self.rotate().await,
            Op::CancelRotateSecret => self.reschedule(RotationSchedule::default()).await,
            Op::TagResource | Op::UntagResource => self.change_tags().await,
            other => self.secret().await.and(Err(errors::not_offered(other))),
        }
    }

    fn database(&self, secret: &str) -> Result<Option<OwningDatabase>, ApiHandlerError> {
        Ok(self.service.databases.find(self.catalog.view(), secret)?)
    }

    async fn change_tags(&self) -> OperationResult {
        let stored = self.secret().await?;
        let mut record = stored.record.clone();
        let inherited = self.database(&stored.id)?.map(|database| database.tags);
        let change = self.tag_change()?;
        require(
            !change
                .added
                .keys()
                .any(|key| quorate_wire::tags::is_reserved(key)),
            || "Tags that begin with aws: are reserved.".into(),
        )?;
        record.tags = Some(change.apply(&record.tags.or(inherited).unwrap_or_default())?);
        self.catalog
            .commit(Txn::new().replace(&stored, &record))
            .await?;
        Ok(json!({}))
    }

    /// The secret that the request names: by its name, its ARN, or its ARN without the random suffix.
    pub(super) async fn secret(&self) -> Result<StoredRecord<MasterUserSecret>, ApiHandlerError> {
        let requested = self.input.secret_id.text().ok_or_else(|| {
            ApiHandlerError::Invalid("You must provide a value for the SecretId parameter.".into())
        })?;
        let requested = requested.strip_prefix(&self.arn("")).unwrap_or(requested);
        let secrets = self.catalog.list::<MasterUserSecret>().await?;
        let mut secrets = secrets.into_iter();
        secrets
            .find(|secret| secret.id == requested || name_of(&secret.id) == requested)
            .ok_or_else(errors::not_found)
    }

    /// Finds the master password secret that the request names. Also returns whether its database has yet to apply the newest
    /// password.
    async fn staged(&self) -> Result<(StoredRecord<MasterUserSecret>, bool), ApiHandlerError> {
        let secret = self.secret().await?;
        let is_pending = secret.record.previous.is_some()
            && self
                .database(&secret.id)?
                .is_some_and(|database| database.awaits_password);
        Ok((secret, is_pending))
    }

    async fn value(&self) -> Result<Value, ApiHandlerError> {
        let stage = self.input.version_stage.text();
        let version = self.input.version_id.text();
        let waits = version.is_none() && stage != Some(PENDING);
        let (StoredRecord { id, record, .. }, is_pending) = loop {
            let (secret, is_pending) = self.staged().await?;
            // Use the absolute difference: another host's clock may be ahead.
            let age_ms = UnixMillis::now().0.abs_diff(secret.record.changed_at.0);
            if !(waits && is_pending && age_ms < ROTATION_WAIT_MS) {
                break (secret, is_pending);
            }
            tokio::time::sleep(POLL_PAUSE).await;
        };
        require_usable(self.catalog.view(), record.key.as_deref())
            .map_err(errors::of_decryption)?;
        let mut versions = versions(&record, is_pending);
        let found = versions.find(|(name, known)| {
            version.is_none_or(|requested| requested == known.id)
                && stage.map_or(version.is_some() || *name == CURRENT, |requested| {
                    requested == *name
                })
        });
        let (stage, version) = found.ok_or_else(errors::no_version)?;
        let value = json!({ "username": record.username, "password": version.password });
        Ok(json!({
            "ARN": self.arn(&id),
            "Name": name_of(&id),
            "VersionId": version.id,
            "SecretString": value.to_string(),
            "VersionStages": [stage],
            "CreatedDate": date(record.changed_at),
        }))
    }

    async fn describe(&self) -> Result<Value, ApiHandlerError> {
        let (StoredRecord { id, record, .. }, is_pending) = self.staged().await?;
        let stages: Map<String, Value> = versions(&record, is_pending)
            .map(|(stage, version)| (version.id.clone(), json!([stage])))
            .collect();
        let mut described = self.entry(&id, &record)?;
        described["VersionIdsToStages"] = Value::Object(stages);
        Ok(described)
    }

    pub(super) fn entry(
        &self,
        id: &str,
        record: &MasterUserSecret,
    ) -> Result<Value, ApiHandlerError> {
        let mut tags = vec![json!({ "Key": "aws:secretsmanager:owningService", "Value": "rds" })];
        if let Some(database) = self.database(id)? {
            let owner = Arn {
                service: String::from("rds"),
                region: self.call.region.clone(),
                account: self.call.account.clone(),
                resource: database.resource,
            };
            tags.push(json!({ "Key": database.arn_tag, "Value": owner.to_string() }));
            let own = record.tags.as_ref().unwrap_or(&database.tags);
            tags.extend(
                own.iter()
                    .map(|(key, value)| json!({ "Key": key, "Value": value })),
            );
        }
        let mut entry = json!({
            "ARN": self.arn(id),
            "Name": name_of(id),
            "Description": "The master user's password of a database that RDS manages.",
            "RotationEnabled": true,
            "RotationRules": record.schedule.shape(),
            "LastChangedDate": date(record.changed_at),
            "CreatedDate": date(record.created_at),
            "OwningService": "rds",
            "Tags": tags,
        });
        if let Some(key) = &record.key {
            entry["KmsKeyId"] = json!(key);
        }
        if record.previous.is_some() {
            entry["LastRotatedDate"] = json!(date(record.changed_at));
        }
        Ok(entry)
    }

    async fn versions(&self) -> Result<Value, ApiHandlerError> {
        let (StoredRecord { id, record, .. }, is_pending) = self.staged().await?;
        let listed: Vec<Value> = versions(&record, is_pending)
            .map(|(stage, version)| json!({ "VersionId": version.id, "VersionStages": [stage] }))
            .collect();
        let (page, next) = self.pager()?.cut(by_position(listed));
        Ok(
            json!({ "ARN": self.arn(&id), "Name": name_of(&id), "Versions": page, "NextToken": next }),
        )
    }

    async fn policy(&self) -> Result<Value, ApiHandlerError> {
        let id = self.secret().await?.id;
        Ok(json!({ "ARN": self.arn(&id), "Name": name_of(&id) }))
    }

    /// `RotateSecret`: stores the request's rotation rules, and changes the password unless those come with `RotateImmediately`
    /// false.
    async fn rotate(&self) -> Result<Value, ApiHandlerError> {
        let schedule = RotationSchedule::read(self.input.rotation_rules.get())
            .map_err(|why| ApiHandlerError::Invalid(why.into()))?;
        let waits = self.input.rotate_immediately.get() == Some(&false);
        let kept = match schedule {
            Some(schedule) => Some(self.reschedule(schedule).await?),
            None => None,
        };
        match kept {
            Some(kept) if waits => Ok(kept),
            _ => self.change_password().await,
        }
    }

    /// Sets the secret's rotation schedule. A secret that RDS manages always has one.
    async fn reschedule(&self, schedule: RotationSchedule) -> Result<Value, ApiHandlerError> {
        retry(|| async {
            let secret = self.secret().await?;
            let mut record = secret.record.clone();
            record.schedule = schedule.clone();
            self.catalog
                .commit(Txn::new().replace(&secret, &record))
                .await?;
            Ok(self.named(&secret.id, &record))
        })
        .await
    }

    fn named(&self, id: &str, record: &MasterUserSecret) -> Value {
        json!({ "ARN": self.arn(id), "Name": name_of(id), "VersionId": record.current.id })
    }

    /// Generates a new password for the secret, and requests that its instance or cluster apply it.
    async fn change_password(&self) -> Result<Value, ApiHandlerError> {
        retry(|| async {
            let secret = self.secret().await?;
            require_usable(self.catalog.view(), secret.record.key.as_deref())
                .map_err(errors::of_encryption)?;
            let rotated = secret.record.rotated();
            let order = self.service.databases.set_password(
                self.catalog.view(),
                &secret.id,
                &rotated.current.password,
            )?;
            self.catalog
                .commit(
                    order
                        .ok_or_else(errors::not_found)?
                        .replace(&secret, &rotated),
                )
                .await?;
            Ok(self.named(&secret.id, &rotated))
        })
        .await
    }
}

/// The versions of a secret with their stages.
fn versions(
    secret: &MasterUserSecret,
    is_pending: bool,
) -> impl Iterator<Item = (&'static str, &MasterPasswordVersion)> {
    let stages = if is_pending {
        [PENDING, CURRENT]
    } else {
        [CURRENT, PREVIOUS]
    };
    stages
        .into_iter()
        .zip(std::iter::once(&secret.current).chain(&secret.previous))
}
