//! The service: from a call to its operation, and the side that answers where KMS is forwarded.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode};
use serde_json::{Map, Value};

use quorate_base::RegionName;
use quorate_control::{Catalog, retry};
use quorate_wire::access::{Depth, Effect, Needs, Operation};
use quorate_wire::error::FrontDoorError;
use quorate_wire::protocol::Protocol;
use quorate_wire::service::{Answer, Call, Service, Side};

use super::refusal::{Refusal, Reply};
use super::request::Request;
use crate::key::{KeyState, KmsKey};
use crate::names::find;

/// The largest member is a policy of 32 KiB, which JSON may escape.
const BODY_BYTES_MAX: usize = 256 << 10;

/// KMS, in all regions that this gateway serves.
pub struct KmsService {
    regions: BTreeMap<RegionName, Catalog>,
    is_forwarded: bool,
}

fn operation(headers: &HeaderMap) -> Option<&str> {
    headers
        .get("x-amz-target")?
        .to_str()
        .ok()?
        .strip_prefix("TrentService.")
}

impl KmsService {
    /// `is_forwarded` says whether another endpoint has the keys that these regions lack.
    pub fn new(
        regions: impl IntoIterator<Item = (RegionName, Catalog)>,
        is_forwarded: bool,
    ) -> KmsService {
        KmsService {
            regions: regions.into_iter().collect(),
            is_forwarded,
        }
    }

    /// As `read`, with a view that is up to date: no gateway uses a key that another one has disabled.
    async fn read_fresh<'a>(&'a self, call: &'a Call) -> Result<Request<'a>, Refusal> {
        let request = self.read(call)?;
        request.catalog.read::<KmsKey>("").await?;
        Ok(request)
    }

    fn read<'a>(&'a self, call: &'a Call) -> Result<Request<'a>, Refusal> {
        if call.body.len() > BODY_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "A request has at most {BODY_BYTES_MAX} bytes."
            )));
        }
        let body: Map<String, Value> = serde_json::from_slice(&call.body)
            .map_err(|_| Refusal::Invalid("The body is not a JSON object.".into()))?;
        let unserved = || Refusal::Invalid(format!("This gateway does not serve {}.", call.region));
        Ok(Request {
            call,
            operation: operation(&call.headers).unwrap_or_default(),
            catalog: self.regions.get(&call.region).ok_or_else(unserved)?,
            body: body.into(),
            is_forwarded: self.is_forwarded,
        })
    }
}

async fn dispatch(request: Request<'_>) -> Reply {
    match request.operation {
        "CreateKey" => request.create_key().await,
        "DescribeKey" => request.describe_key(),
        "ListKeys" => request.page("Keys", request.key_entries()?),
        "UpdateKeyDescription" => request.update_description().await,
        "EnableKey" => request.set_state(KeyState::Enabled).await,
        "DisableKey" => request.set_state(KeyState::Disabled).await,
        "ScheduleKeyDeletion" => request.schedule_deletion().await,
        "CancelKeyDeletion" => request.cancel_deletion().await,
        "EnableKeyRotation" => request.enable_rotation().await,
        "DisableKeyRotation" => request.disable_rotation().await,
        "GetKeyRotationStatus" => request.rotation_status(),
        "RotateKeyOnDemand" => request.rotate().await,
        "ListKeyRotations" => request.list_rotations(),
        "PutKeyPolicy" => request.put_policy().await,
        "GetKeyPolicy" => request.get_policy(),
        "ListKeyPolicies" => request.list_policies(),
        "CreateGrant" => request.create_grant().await,
        "ListGrants" => request.list_grants(),
        "RevokeGrant" | "RetireGrant" => request.end_grant().await,
        "TagResource" => request.tag().await,
        "UntagResource" => request.untag().await,
        "ListResourceTags" => request.list_tags(),
        "CreateAlias" => request.create_alias().await,
        "UpdateAlias" => request.update_alias().await,
        "DeleteAlias" => request.delete_alias().await,
        "ListAliases" => request.list_aliases(),
        "Encrypt" => request.encrypt(),
        "Decrypt" => request.decrypt(),
        "ReEncrypt" => request.re_encrypt(),
        "GenerateDataKey" => request.generate_data_key(true),
        "GenerateDataKeyWithoutPlaintext" => request.generate_data_key(false),
        "GenerateRandom" => request.generate_random(),
        other => Err(Refusal::NotOffered(other.to_owned())),
    }
}

/// New keys are made at the other endpoint, whose services need them. Keys from before KMS was forwarded stay here.
fn side(request: &Request<'_>) -> Result<Side, Refusal> {
    let members = ["KeyId", "TargetKeyId", "AliasName"];
    for name in members
        .iter()
        .filter_map(|member| request.body[member].as_str())
    {
        // Terraform compares a table's key with this answer.
        let is_of_tables = request.operation == "DescribeKey"
            && request.arn_of(name) == request.arn("alias/aws/dynamodb");
        if is_of_tables || find::<KmsKey>(request.view(), name)?.is_some() {
            return Ok(Side::Here);
        }
    }
    let is_first_page = request.is_joined() && request.body["Marker"].is_null();
    Ok(match request.operation {
        "ListKeys" if is_first_page => Side::Both("Keys"),
        "ListAliases" if is_first_page => Side::Both("Aliases"),
        _ if request.ciphertexts_key().is_ok() || request.named_grant().is_ok() => Side::Here,
        _ => Side::There,
    })
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

impl Service for KmsService {
    fn signing_name(&self) -> &'static str {
        "kms"
    }

    fn recognises(&self, headers: &HeaderMap) -> bool {
        operation(headers).is_some()
    }

    fn side(&self, call: &Call) -> Side {
        // The other endpoint may know a region that we do not. An error of our catalog comes again in the call.
        self.read(call)
            .map_or(Side::There, |request| side(&request).unwrap_or(Side::Here))
    }

    fn operation(&self, call: &Call) -> Option<Operation> {
        let name = operation(&call.headers)?;
        // Their parameters are users' data or key material, also in those that are forwarded.
        let has_data = |verbs: &[&str]| verbs.iter().any(|verb| name.starts_with(verb));
        Some(
            match has_data(&[
                "Decrypt",
                "Derive",
                "Encrypt",
                "Generate",
                "ReEncrypt",
                "Sign",
                "Verify",
            ]) {
                true => Operation::new(name, Effect::DataRead),
                false => Operation::named(name),
            },
        )
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        Box::pin(async move { Ok(self.read_fresh(call).await?.needs()?) })
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            match retry(|| async { dispatch(self.read_fresh(&call).await?).await }).await {
                Ok(mut answer) => {
                    drop_nulls(&mut answer);
                    Protocol::Json.structure(StatusCode::OK, &answer)
                }
                Err(refusal) => self.refuse(&call.request_id, &refusal.into()),
            }
        })
    }

    fn refuse(&self, request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        Protocol::Json.error(request_id, error)
    }
}
