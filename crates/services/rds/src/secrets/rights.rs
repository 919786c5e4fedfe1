//! The rights that calls of Secrets Manager need.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use quorate_kms::Via;
use quorate_wire::access::{Need, is_among, with_tagging};
use quorate_wire::client::text;

use crate::secrets::service::{Asked, CURRENT};
use crate::secrets::wire::Refusal;

/// One handler serves these, and takes in every member that any of them has.
const CHANGES: &str = "CreateSecret PutSecretValue UpdateSecret TagResource UntagResource";
const OTHERS: &str = "GetSecretValue DescribeSecret ListSecretVersionIds GetResourcePolicy RotateSecret CancelRotateSecret \
    UpdateSecretVersionStage RestoreSecret DeleteSecret";

fn tags(list: Option<&Value>) -> BTreeMap<String, String> {
    let part = |tag: &Value, name: &str| tag[name].as_str().unwrap_or_default().to_owned();
    let tags = list.and_then(Value::as_array).into_iter().flatten();
    tags.map(|tag| (part(tag, "Key"), part(tag, "Value")))
        .collect()
}

impl Asked<'_> {
    /// The secret's description. One that does not exist gets question marks for the random end of its ARN.
    async fn judged_entry(&self, operation: &str) -> Result<Value, Refusal> {
        let absent = |member| {
            let name = self.text(member).unwrap_or_default();
            json!({ "ARN": if name.starts_with("arn:") { name.to_owned() } else { self.arn(&format!("{name}-??????")) } })
        };
        if operation == "CreateSecret" {
            return Ok(absent("Name"));
        }
        if let Some(own) = self.own()? {
            return Ok(self.own_entry(&own, "VersionIdsToStages"));
        }
        match self.secret().await {
            Ok(secret) => self.entry(&secret.id, &secret.record),
            Err(why) if why.status.is_client_error() => Ok(absent("SecretId")),
            Err(why) => Err(why),
        }
    }

    /// The caller's needs on the secret's KMS key, and on the one that it is to get.
    pub(super) async fn key_needs(&self, operation: &str) -> Result<Vec<Need>, Refusal> {
        const WRITE: &[&str] = &["GenerateDataKey", "Decrypt"];
        let writes = ["KmsKeyId", "SecretString", "SecretBinary"]
            .iter()
            .any(|member| self.text(member).is_some());
        let operations: &[&str] = match operation {
            "GetSecretValue" => &["Decrypt"],
            _ if writes && is_among(operation, CHANGES) => WRITE,
            _ => return Ok(Vec::new()),
        };
        let (entry, view) = (self.judged_entry(operation).await?, self.catalog.view());
        let (arn, own) = (text(&entry, "ARN"), self.own()?);
        let key = own.as_ref().map_or(entry["KmsKeyId"].as_str(), |own| {
            own.record.bound_key.as_deref()
        });
        let via = Via {
            service: "secretsmanager",
            context: &[("SecretARN", arn.as_str())],
        };
        Ok([
            via.needs(view, key, operations)?,
            via.needs(view, self.text("KmsKeyId"), WRITE)?,
        ]
        .concat())
    }

    pub(super) async fn needs(&self, operation: &str) -> Result<Vec<Need>, Refusal> {
        let action = format!("secretsmanager:{operation}");
        if !is_among(operation, CHANGES) && !is_among(operation, OTHERS) {
            return Ok(Vec::from_iter(
                (operation == "ListSecrets").then(|| Need::new(action, "*")),
            ));
        }
        let entry = self.judged_entry(operation).await?;
        let (arn, own_tags) = (text(&entry, "ARN"), tags(entry.get("Tags")));
        let need = Need::new(action, &arn)
            .resource_tags(&own_tags)
            .tags("secretsmanager:ResourceTag", &own_tags)
            .key("secretsmanager:SecretId", [arn]);
        let with = |need: Need, member: &str| {
            need.key(&format!("secretsmanager:{member}"), self.text(member))
        };
        let need = match operation {
            "CreateSecret" => ["Name", "Description", "KmsKeyId"]
                .into_iter()
                .fold(need, with),
            "UpdateSecret" => ["Description", "KmsKeyId"].into_iter().fold(need, with),
            "GetSecretValue"
                if self
                    .text("VersionId")
                    .or(self.text("VersionStage"))
                    .is_none() =>
            {
                need.key("secretsmanager:VersionStage", [CURRENT])
            }
            "GetSecretValue" | "UpdateSecretVersionStage" => {
                ["VersionId", "VersionStage"].into_iter().fold(need, with)
            }
            "DeleteSecret" => need
                .key(
                    "secretsmanager:RecoveryWindowInDays",
                    self.member::<u64>("RecoveryWindowInDays")?,
                )
                .key(
                    "secretsmanager:ForceDeleteWithoutRecovery",
                    self.member::<bool>("ForceDeleteWithoutRecovery")?,
                ),
            _ => need,
        };
        if !is_among(operation, CHANGES) {
            return Ok(vec![need]);
        }
        let foreign: &[&str] = match operation {
            "CreateSecret" | "UpdateSecret" => &[],
            "PutSecretValue" => &["Description", "KmsKeyId"],
            _ => &["Description", "KmsKeyId", "SecretString", "SecretBinary"],
        };
        if let Some(member) = foreign.iter().find(|member| self.text(member).is_some()) {
            return Err(Refusal::new(
                "InvalidParameterException",
                format!("{member} is not a parameter of {operation}."),
            ));
        }
        let removed: Vec<String> = self.member("TagKeys")?.unwrap_or_default();
        Ok(with_tagging(need, &tags(self.body.get("Tags")), &removed))
    }
}
