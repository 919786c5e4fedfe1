//! Secrets Manager as the gateway sees it: reads of master passwords, and their rotation.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Response};
use serde_json::{Map, Value, json};

use quorate_base::{AccountId, Arn, RegionName, UnixMillis};
use quorate_control::{Catalog, Stored, Txn, retry};
use quorate_kms::require_usable;
use quorate_wire::access::{Depth, Needs};
use quorate_wire::client::texts;
use quorate_wire::error::FrontDoorError;
use quorate_wire::service::{Answer, Call, Service, Side};

use crate::model::rotation_schedule::Schedule;
use crate::model::secret::{Secret, SecretVersion, name_of};
use crate::secrets::own::OwnSecret;
use crate::secrets::rotation::{Rotation, is_pending, owner_tag};
use crate::secrets::wire::{Refusal, date, respond};

const TARGET: &str = "secretsmanager.";
pub(super) const CURRENT: &str = "AWSCURRENT";
pub(super) const PREVIOUS: &str = "AWSPREVIOUS";
const PENDING: &str = "AWSPENDING";
/// For so long after a rotation, readers wait for the new password rather than get one that is about to stop working.
const ROTATION_WAIT_MS: u64 = 5_000;
const LOOK_PAUSE: Duration = Duration::from_millis(20);

/// The ARN of the secret with this id.
pub(crate) fn arn(region: &RegionName, account: &AccountId, id: &str) -> String {
    let arn = Arn {
        service: String::from("secretsmanager"),
        region: region.clone(),
        account: account.clone(),
        resource: format!("secret:{id}"),
    };
    arn.to_string()
}

/// Secrets Manager, in all regions that this gateway serves.
pub struct SecretsService {
    regions: BTreeMap<RegionName, Catalog>,
}

/// One call, with what it concerns.
pub(super) struct Asked<'a> {
    call: &'a Call,
    pub(super) catalog: &'a Catalog,
    pub(super) body: Map<String, Value>,
}

impl SecretsService {
    /// The service over these regions.
    #[must_use]
    pub fn new(regions: impl IntoIterator<Item = (RegionName, Catalog)>) -> SecretsService {
        SecretsService {
            regions: regions.into_iter().collect(),
        }
    }

    async fn read<'a>(&'a self, call: &'a Call) -> Result<(&'a str, Asked<'a>), Refusal> {
        let target = call.headers.get("x-amz-target");
        let operation = target
            .and_then(|target| target.to_str().ok())
            .and_then(|target| target.strip_prefix(TARGET))
            .unwrap_or_default();
        let catalog = self.regions.get(&call.region).ok_or_else(|| {
            let why = format!("This gateway does not serve {}.", call.region);
            Refusal::new("InvalidRequestException", why)
        })?;
        let body = serde_json::from_slice(&call.body).map_err(|error| {
            Refusal::new(
                "SerializationException",
                format!("The body is not a JSON object: {error}"),
            )
        })?;
        let asked = Asked {
            call,
            catalog,
            body,
        };
        // This read brings the view up to date.
        catalog.read::<OwnSecret>("").await?;
        Ok((operation, asked))
    }

    async fn answer(&self, call: &Call) -> Result<Value, Refusal> {
        let (operation, asked) = self.read(call).await?;
        if let Some(own) = asked.own()? {
            return asked.answer_own(operation, &own).await;
        }
        match operation {
            "CreateSecret" => asked.create().await,
            "GetSecretValue" => asked.value().await,
            "DescribeSecret" => asked.describe().await,
            "ListSecretVersionIds" => asked.versions().await,
            "GetResourcePolicy" => asked.policy().await,
            "ListSecrets" => asked.list().await,
            "RotateSecret" => asked.rotate().await,
            "CancelRotateSecret" => asked.reschedule(Schedule::default()).await,
            other => {
                if asked.text("SecretId").is_some() {
                    asked.secret().await?;
                }
                Err(Refusal::not_offered(other))
            }
        }
    }
}

impl Asked<'_> {
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.body.get(name)?.as_str()
    }

    pub(super) fn arn(&self, id: &str) -> String {
        arn(&self.call.region, &self.call.account, id)
    }

    /// The secret that is asked for by its name, its ARN, or its ARN without the letters at its end.
    pub(super) async fn secret(&self) -> Result<Stored<Secret>, Refusal> {
        let asked = self.text("SecretId").ok_or_else(|| {
            Refusal::new(
                "InvalidParameterException",
                "You must provide a value for the SecretId parameter.",
            )
        })?;
        let asked = asked.strip_prefix(&self.arn("")).unwrap_or(asked);
        let secrets = self.catalog.list::<Secret>().await?;
        let mut secrets = secrets.into_iter();
        secrets
            .find(|secret| secret.id == asked || name_of(&secret.id) == asked)
            .ok_or_else(Refusal::not_found)
    }

    /// The secret, and whether its newest password is still on its way to the engine.
    async fn staged(&self) -> Result<(Stored<Secret>, bool), Refusal> {
        let secret = self.secret().await?;
        let is_pending = is_pending(self.catalog.view(), &secret)?;
        Ok((secret, is_pending))
    }

    async fn value(&self) -> Result<Value, Refusal> {
        let (stage, version) = (self.text("VersionStage"), self.text("VersionId"));
        let waits = version.is_none() && stage != Some(PENDING);
        let (Stored { id, record, .. }, is_pending) = loop {
            let (secret, is_pending) = self.staged().await?;
            // In either direction: another host's clock may be ahead.
            let age_ms = UnixMillis::now().0.abs_diff(secret.record.changed_at.0);
            if !(waits && is_pending && age_ms < ROTATION_WAIT_MS) {
                break (secret, is_pending);
            }
            tokio::time::sleep(LOOK_PAUSE).await;
        };
        require_usable(self.catalog.view(), record.key.as_deref())
            .map_err(Refusal::of_decryption)?;
        let mut versions = versions(&record, is_pending);
        let found = versions.find(|(name, known)| {
            version.is_none_or(|asked| asked == known.id)
                && stage.map_or(version.is_some() || *name == CURRENT, |asked| {
                    asked == *name
                })
        });
        let (stage, version) = found.ok_or_else(Refusal::no_version)?;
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

    async fn describe(&self) -> Result<Value, Refusal> {
        let (Stored { id, record, .. }, is_pending) = self.staged().await?;
        let stages: Map<String, Value> = versions(&record, is_pending)
            .map(|(stage, version)| (version.id.clone(), json!([stage])))
            .collect();
        let mut described = self.entry(&id, &record)?;
        described["VersionIdsToStages"] = Value::Object(stages);
        Ok(described)
    }

    pub(super) fn entry(&self, id: &str, record: &Secret) -> Result<Value, Refusal> {
        let mut tags = vec![json!({ "Key": "aws:secretsmanager:owningService", "Value": "rds" })];
        if let Some((key, resource)) = owner_tag(self.catalog.view(), id)? {
            let owner = Arn {
                service: String::from("rds"),
                region: self.call.region.clone(),
                account: self.call.account.clone(),
                resource,
            };
            tags.push(json!({ "Key": key, "Value": owner.to_string() }));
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
            entry["LastRotatedDate"] = date(record.changed_at);
        }
        Ok(entry)
    }

    async fn versions(&self) -> Result<Value, Refusal> {
        let (Stored { id, record, .. }, is_pending) = self.staged().await?;
        let listed: Vec<Value> = versions(&record, is_pending)
            .map(|(stage, version)| json!({ "VersionId": version.id, "VersionStages": [stage] }))
            .collect();
        Ok(json!({ "ARN": self.arn(&id), "Name": name_of(&id), "Versions": listed }))
    }

    async fn policy(&self) -> Result<Value, Refusal> {
        let id = self.secret().await?.id;
        Ok(json!({ "ARN": self.arn(&id), "Name": name_of(&id) }))
    }

    async fn list(&self) -> Result<Value, Refusal> {
        let secrets = self.catalog.list::<Secret>().await?;
        let entries = secrets
            .iter()
            .map(|secret| self.entry(&secret.id, &secret.record));
        let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
        let shows_deleted = self.member("IncludePlannedDeletion")? == Some(true);
        let own = self
            .catalog
            .view()
            .select(|secret: &OwnSecret| shows_deleted || secret.goes_at.is_none())?;
        entries.extend(
            own.iter()
                .map(|stored| self.own_entry(stored, "SecretVersionsToStages")),
        );
        for filter in self.member::<Vec<Value>>("Filters")?.unwrap_or_default() {
            let path = match filter["Key"].as_str() {
                Some("name") => "Name",
                Some("description") => "Description",
                Some("tag-key") => "Tags.Key",
                Some("tag-value") => "Tags.Value",
                Some("owning-service") => "OwningService",
                _ => {
                    return Err(Refusal::new(
                        "InvalidParameterException",
                        "Filter by name, description, tag-key, tag-value or owning-service.",
                    ));
                }
            };
            let fits = |entry: &Value, prefix: &str| {
                texts(entry, path)
                    .iter()
                    .any(|own| own.starts_with(prefix.trim_start_matches('!')))
                    != prefix.starts_with('!')
            };
            entries.retain(|entry| {
                texts(&filter, "Values")
                    .iter()
                    .any(|prefix| fits(entry, prefix))
            });
        }
        Ok(json!({ "SecretList": entries }))
    }

    /// Takes the rules that come with the request, and changes the password unless it is told to wait for them.
    async fn rotate(&self) -> Result<Value, Refusal> {
        let schedule = Schedule::read(self.body.get("RotationRules"))
            .map_err(|why| Refusal::new("InvalidParameterException", why))?;
        let waits = self.body.get("RotateImmediately") == Some(&Value::Bool(false));
        let kept = match schedule {
            Some(schedule) => Some(self.reschedule(schedule).await?),
            None => None,
        };
        match kept {
            Some(kept) if waits => Ok(kept),
            _ => self.change_password().await,
        }
    }

    /// Gives the secret other rules. RDS's secrets are never without.
    async fn reschedule(&self, schedule: Schedule) -> Result<Value, Refusal> {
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

    fn named(&self, id: &str, record: &Secret) -> Value {
        json!({ "ARN": self.arn(id), "Name": name_of(id), "VersionId": record.current.id })
    }

    /// Gives the secret another password, and its instance or cluster the order to take it.
    async fn change_password(&self) -> Result<Value, Refusal> {
        retry(|| async {
            let secret = self.secret().await?;
            require_usable(self.catalog.view(), secret.record.key.as_deref())
                .map_err(Refusal::of_encryption)?;
            let rotation = Rotation::of(self.catalog.view(), &secret)?;
            let rotation = rotation.ok_or_else(Refusal::not_found)?;
            self.catalog.commit(rotation.txn).await?;
            Ok(self.named(&secret.id, &rotation.secret))
        })
        .await
    }
}

/// The versions of a secret with their stages.
fn versions(
    secret: &Secret,
    is_pending: bool,
) -> impl Iterator<Item = (&'static str, &SecretVersion)> {
    let stages = if is_pending {
        [PENDING, CURRENT]
    } else {
        [CURRENT, PREVIOUS]
    };
    stages
        .into_iter()
        .zip(std::iter::once(&secret.current).chain(&secret.previous))
}

impl Service for SecretsService {
    fn signing_name(&self) -> &'static str {
        "secretsmanager"
    }

    fn recognises(&self, headers: &HeaderMap) -> bool {
        let target = headers.get("x-amz-target");
        target.is_some_and(|target| target.as_bytes().starts_with(TARGET.as_bytes()))
    }

    fn side(&self, call: &Call) -> Side {
        // A body that is no JSON names none of our secrets.
        let asked: Value = serde_json::from_slice(&call.body).unwrap_or_default();
        let name = asked["SecretId"]
            .as_str()
            .and_then(|id| id.rsplit(':').next());
        let lists = call
            .headers
            .get("x-amz-target")
            .is_some_and(|target| target == "secretsmanager.ListSecrets");
        // Secrets from before the service was forwarded stay readable.
        let is_own = |catalog| {
            Asked {
                call,
                catalog,
                body: asked.as_object().cloned().unwrap_or_default(),
            }
            .own()
            .is_ok_and(|own| own.is_some())
        };
        if name.is_some_and(|name| name.starts_with("rds!"))
            || self.regions.get(&call.region).is_some_and(is_own)
        {
            Side::Here
        } else if lists && asked["NextToken"].is_null() && asked["Filters"][0].is_null() {
            Side::Both("SecretList")
        } else {
            Side::There
        }
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        let needs = async {
            let (operation, asked) = self.read(call).await?;
            let own = asked.needs(operation).await?;
            Ok::<_, Refusal>([own, asked.key_needs(operation).await?].concat())
        };
        Box::pin(async {
            needs.await.map_err(|why| FrontDoorError {
                status: why.status,
                code: why.code,
                message: why.message,
            })
        })
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            let answer = retry(|| self.answer(&call)).await;
            if let Err(refusal) = &answer
                && refusal.status.is_server_error()
            {
                let why = &refusal.message;
                tracing::warn!(
                    request = call.request_id,
                    why,
                    "a Secrets Manager call failed"
                );
            }
            respond(&call.request_id, answer)
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        let refusal = Refusal {
            status: error.status,
            ..Refusal::new(error.code, error.message.clone())
        };
        respond(request_id, Err(refusal))
    }
}
