//! The permissions that calls of Secrets Manager need.

use std::collections::BTreeMap;

use quorate_wire::call_permissions::condition_keys;
use quorate_wire::framework::{ApiHandlerError, TrackedParameter};
use quorate_wire::model::OperationEnum;
use serde_json::{Value, json};

use quorate_kms::CallingService;
use quorate_wire::call_permissions::{CallerAllowRequirement, RequiredPermission};
use quorate_wire::in_process_client::text;

use super::service::{CURRENT, SecretsRequest};
use crate::api::model::Op;

fn tags(list: Option<&Value>) -> BTreeMap<String, String> {
    let part = |tag: &Value, name: &str| tag[name].as_str().unwrap_or_default().to_owned();
    let tags = list.and_then(Value::as_array).into_iter().flatten();
    tags.map(|tag| (part(tag, "Key"), part(tag, "Value")))
        .collect()
}

impl SecretsRequest<'_> {
    /// The description of the secret that the call is authorized on. A secret that does not exist gets question marks for the
    /// random suffix of its ARN.
    async fn authorized_entry(&self, operation: Op) -> Result<Value, ApiHandlerError> {
        let absent = |member: &TrackedParameter<String>| {
            let name = member.text().unwrap_or_default();
            json!({ "ARN": if name.starts_with("arn:") { name.to_owned() } else { self.arn(&format!("{name}-??????")) } })
        };
        if operation == Op::CreateSecret {
            return Ok(absent(&self.input.name));
        }
        if let Some(own) = self.own()? {
            return Ok(self.own_entry(&own, "VersionIdsToStages"));
        }
        match self.secret().await {
            Ok(secret) => self.entry(&secret.id, &secret.record),
            Err(ApiHandlerError::NotFound(_) | ApiHandlerError::Invalid(_)) => {
                Ok(absent(&self.input.secret_id))
            }
            Err(why) => Err(why),
        }
    }

    /// The permissions that the caller needs on the secret's current KMS key, and on the new key that the request names.
    fn key_needs(
        &self,
        operation: Op,
        entry: &Value,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        const WRITE: &[&str] = &["GenerateDataKey", "Decrypt"];
        let writes = [
            &self.input.kms_key_id,
            &self.input.secret_string,
            &self.input.secret_binary,
        ]
        .iter()
        .any(|member| member.get().is_some());
        let operations: &[&str] = match operation {
            Op::GetSecretValue => &["Decrypt"],
            _ if writes => WRITE,
            _ => return Ok(Vec::new()),
        };
        let view = self.catalog.view();
        let arn = text(entry, "ARN");
        let own = self.own()?;
        let key = own.as_ref().map_or(entry["KmsKeyId"].as_str(), |own| {
            own.record.bound_key.as_deref()
        });
        let via = CallingService {
            service: "secretsmanager",
            context: &[("SecretARN", arn.as_str())],
        };
        let mut present = via.needs(view, key, operations)?;
        // A new value under the same key is not decrypted, and the CDK's `grantWrite` allows no more.
        if matches!(operation, Op::PutSecretValue | Op::UpdateSecret)
            && self.input.kms_key_id.get().is_none()
        {
            for need in present.iter_mut().filter(|it| it.action == "kms:Decrypt") {
                need.demand = CallerAllowRequirement::NoDeny;
            }
        }
        Ok([
            present,
            via.default_key_needs(
                self.call.region.as_str(),
                self.call.account.as_str(),
                key.or(self.input.kms_key_id.text()),
                operations,
            ),
            via.needs(view, self.input.kms_key_id.text(), WRITE)?,
        ]
        .concat())
    }

    pub(super) async fn needs(
        &self,
        operation: Op,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let action = format!("secretsmanager:{}", operation.name());
        let input = self.input;
        if operation == Op::ListSecrets {
            return Ok(vec![RequiredPermission::new(action, "*")]);
        }
        let entry = self.authorized_entry(operation).await?;
        let arn = text(&entry, "ARN");
        let own_tags = tags(entry.get("Tags"));
        let reads_current = operation == Op::GetSecretValue && input.version_id.get().is_none();
        let rotates = operation == Op::RotateSecret;
        let key_arn = quorate_kms::key_arn(self.catalog.view(), input.kms_key_id.non_empty())?;
        let need = RequiredPermission::new(action, &arn)
            .resource_tags(&own_tags)
            .tags(condition_keys::secretsmanager::ResourceTag, &own_tags)
            .key(condition_keys::secretsmanager::SecretId, [arn])
            .key(
                condition_keys::secretsmanager::VersionStage,
                input
                    .version_stage
                    .text()
                    .or(reads_current.then_some(CURRENT)),
            )
            .key(condition_keys::secretsmanager::Name, input.name.get())
            .key(
                condition_keys::secretsmanager::Description,
                input.description.get(),
            )
            .key(
                condition_keys::secretsmanager::KmsKeyId,
                input.kms_key_id.get(),
            )
            .key(condition_keys::secretsmanager::KmsKeyArn, key_arn)
            .key(
                condition_keys::secretsmanager::ModifyRotationRules,
                rotates.then(|| input.rotation_rules.get().is_some()),
            )
            .key(
                condition_keys::secretsmanager::RotateImmediately,
                rotates.then(|| input.rotate_immediately.cloned().unwrap_or(true)),
            )
            .key(
                condition_keys::secretsmanager::VersionId,
                input.version_id.get(),
            )
            .key(
                condition_keys::secretsmanager::RecoveryWindowInDays,
                input.recovery_window_in_days.get(),
            )
            .key(
                condition_keys::secretsmanager::ForceDeleteWithoutRecovery,
                input.force_delete_without_recovery.get(),
            );
        let mut own = self.tag_change()?.needs(need);
        if operation == Op::CreateSecret {
            let tagged = |need: RequiredPermission| {
                need.created_with_request_tags(condition_keys::secretsmanager::ResourceTag)
            };
            own = own.into_iter().map(tagged).collect();
        }
        Ok([own, self.key_needs(operation, &entry)?].concat())
    }
}
