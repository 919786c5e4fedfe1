//! A resource's properties in the shape of its API.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::definitions::ResourceLifecycleDefinition;
use super::dynamodb_tables;
use crate::error::{Result, bail};
use crate::json_values::{children_mut, fields, items, merge, set, take, text};

/// Maximum items in a resource's list property. Each item may take an API call, and planning each call compares all items.
const ITEMS_MAX: usize = 500;

impl ResourceLifecycleDefinition {
    /// Converts a resource's template properties to its settings, which use the API's names. Adds its stack's tags.
    pub fn settings(
        &self,
        properties: &Value,
        name: &str,
        region: &str,
        stack_tags: &BTreeMap<String, String>,
    ) -> Result<Value> {
        // Treat empty strings as absent: template parameters use them to mean "none".
        let mut settings: Value = fields(properties)
            .filter(|(property, value)| **property != self.name && **value != "")
            .map(|(property, value)| (property, value.clone()))
            .collect();
        for (path, setting) in &self.rename {
            let (property, field) = path.split_once('.').unwrap_or((path, ""));
            let value = take(&mut settings, property);
            let value = if field.is_empty() {
                &value
            } else {
                &value[field]
            };
            if !value.is_null() {
                settings[setting] = value.clone();
            }
        }
        self.reshape(&mut settings, name, region)?;
        if self.tags.is_some() {
            let mut tags = stack_tags.clone();
            tags.extend(
                items(&take(&mut settings, "Tags"))
                    .iter()
                    .map(|tag| (text(&tag["Key"]), text(&tag["Value"]))),
            );
            if !tags.is_empty() {
                settings["Tags"] = tags
                    .iter()
                    .map(|(key, value)| self.tag(key, value))
                    .collect();
            }
        }
        if let Some((name, _)) = fields(&settings).find(|(_, value)| items(value).len() > ITEMS_MAX)
        {
            bail!("{name} has more than {ITEMS_MAX} items.");
        }
        Ok(settings)
    }

    fn tag(&self, key: &str, value: &str) -> Value {
        match self.api.as_str() {
            "kms" => json!({ "TagKey": key, "TagValue": value }),
            _ => json!({ "Key": key, "Value": value }),
        }
    }

    /// Converts those of a resource's CloudFormation properties whose structure, and not only their name, differs from the
    /// service's API.
    fn reshape(&self, settings: &mut Value, name: &str, region: &str) -> Result<()> {
        match self.kind.as_str() {
            "AWS::DynamoDB::Table" => dynamodb_tables::reshape(settings)?,
            "AWS::DynamoDB::GlobalTable" => {
                dynamodb_tables::reshape_global(settings, name, region)?
            }
            "AWS::IAM::Policy" => {
                let policy = json!({ "PolicyName": take(settings, "PolicyName"), "PolicyDocument": take(settings, "PolicyDocument") });
                for holder in children_mut(settings).into_iter().flat_map(children_mut) {
                    *holder = json!({ "Id": [holder, policy["PolicyName"]], "Name": holder, "Policy": policy });
                }
            }
            "AWS::Lambda::EventSourceMapping" => {
                if let Some(tags) = settings.get_mut("Tags") {
                    *tags = items(tags)
                        .iter()
                        .map(|tag| (text(&tag["Key"]), text(&tag["Value"])))
                        .collect();
                }
            }
            "AWS::RDS::DBInstance"
                if !crate::json_values::is_true(&settings["UseLatestRestorableTime"]) =>
            {
                take(settings, "UseLatestRestorableTime");
            }
            "AWS::KMS::Key" => {
                // moto takes only a list of statements.
                if let Some(statement) = settings.pointer_mut("/Policy/Statement") {
                    *statement = json!(items(statement));
                }
                if text(&take(settings, "Enabled")) == "false" {
                    settings["Disabled"] = json!(true);
                }
                let rotation =
                    json!({ "RotationPeriodInDays": take(settings, "RotationPeriodInDays") });
                if text(&take(settings, "EnableKeyRotation")) == "true" {
                    settings["Rotation"] = rotation;
                }
            }
            "AWS::ApplicationAutoScaling::ScalingPolicy" => {
                if let Value::String(target) = take(settings, "ScalingTargetId") {
                    merge(
                        settings,
                        &["ResourceId", "ScalableDimension", "ServiceNamespace"]
                            .into_iter()
                            .zip(target.split('|'))
                            .collect(),
                    );
                }
            }
            "AWS::ElastiCache::ReplicationGroup" => {
                if let Ok(nodes @ 1..) = text(&settings["NumCacheClusters"]).parse::<u32>() {
                    settings["ReplicaCount"] = json!(nodes - 1);
                }
            }
            kind if kind.ends_with("ParameterGroup") => {
                let all = fields(&settings["Parameters"])
                    .map(|(name, value)| json!({ "ParameterName": name, "ParameterValue": value }))
                    .collect();
                set(settings, "Parameters", all);
            }
            _ => {}
        }
        Ok(())
    }
}
