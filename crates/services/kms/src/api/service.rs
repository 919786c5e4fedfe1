//! Dispatches KMS calls, and decides which are served here when KMS is forwarded.

use std::collections::BTreeMap;

use http::StatusCode;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::error::bad;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, OperationResult,
    ParsedOperationCall, ServiceProtocol, TrackedParameter, require,
};
use serde_json::{Map, Value};

use quorate_base::RegionName;
use quorate_control::{Catalog, retry};
use quorate_wire::service::{AuthenticatedApiCall, LocalOrUpstreamHandling};

use super::request::KmsRequest;
use crate::api::model::{Input, Op};
use crate::key::{KeyState, KmsKey};
use crate::key_identifiers::find;

/// The size limit of a request's body. The largest request parameter is a policy of 32 KiB, which JSON may escape.
const BODY_BYTES_MAX: usize = 256 << 10;

/// KMS, in all regions that this gateway serves.
pub struct KmsService {
    regions: BTreeMap<RegionName, Catalog>,
    is_forwarded: bool,
}

impl KmsService {
    /// Creates the service. `is_forwarded` says whether another endpoint has the keys that these regions lack.
    pub fn new(
        regions: impl IntoIterator<Item = (RegionName, Catalog)>,
        is_forwarded: bool,
    ) -> KmsService {
        KmsService {
            regions: regions.into_iter().collect(),
            is_forwarded,
        }
    }

    /// Reads a parsed call, after bringing the catalog view up to date. So no gateway uses a key that another one has disabled.
    async fn read_fresh<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<KmsRequest<'a>, ApiHandlerError> {
        let request = self.read(parsed)?;
        request.catalog.read::<KmsKey>("").await?;
        Ok(request)
    }

    fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<KmsRequest<'a>, ApiHandlerError> {
        let call = parsed.call;
        let unserved =
            || ApiHandlerError::Invalid(format!("This gateway does not serve {}.", call.region));
        Ok(KmsRequest {
            call,
            operation: parsed.operation,
            catalog: self.regions.get(&call.region).ok_or_else(unserved)?,
            input: &parsed.input,
            is_forwarded: self.is_forwarded,
        })
    }
}

async fn dispatch(request: KmsRequest<'_>) -> OperationResult {
    match request.operation {
        Op::CreateKey => request.create_key().await,
        Op::DescribeKey => request.describe_key(),
        Op::ListKeys => request.page("Keys", request.key_entries()?),
        Op::UpdateKeyDescription => request.update_description().await,
        Op::EnableKey => request.set_state(KeyState::Enabled).await,
        Op::DisableKey => request.set_state(KeyState::Disabled).await,
        Op::ScheduleKeyDeletion => request.schedule_deletion().await,
        Op::CancelKeyDeletion => request.cancel_deletion().await,
        Op::EnableKeyRotation => request.enable_rotation().await,
        Op::DisableKeyRotation => request.disable_rotation().await,
        Op::GetKeyRotationStatus => request.rotation_status(),
        Op::RotateKeyOnDemand => request.rotate().await,
        Op::ListKeyRotations => request.list_rotations(),
        Op::PutKeyPolicy => request.put_policy().await,
        Op::GetKeyPolicy => request.get_policy(),
        Op::ListKeyPolicies => request.list_policies(),
        Op::CreateGrant => request.create_grant().await,
        Op::ListGrants => request.list_grants(),
        Op::RevokeGrant | Op::RetireGrant => request.end_grant().await,
        Op::TagResource | Op::UntagResource => request.change_tags().await,
        Op::ListResourceTags => request.list_tags(),
        Op::CreateAlias => request.create_alias().await,
        Op::UpdateAlias => request.update_alias().await,
        Op::DeleteAlias => request.delete_alias().await,
        Op::ListAliases => request.list_aliases(),
        Op::Encrypt => request.encrypt(),
        Op::Decrypt => request.decrypt(),
        Op::ReEncrypt => request.re_encrypt(),
        Op::GenerateDataKey => request.generate_data_key(true),
        Op::GenerateDataKeyWithoutPlaintext => request.generate_data_key(false),
        Op::GenerateRandom => request.generate_random(),
    }
}

/// Decides whether a call is served here or forwarded. New keys are made at the forwarded endpoint, whose services need them.
/// Keys from before KMS was forwarded stay here.
fn side(request: &KmsRequest<'_>) -> Result<LocalOrUpstreamHandling, ApiHandlerError> {
    let input = request.input;
    let members = [&input.key_id, &input.target_key_id, &input.alias_name];
    for name in members.into_iter().filter_map(TrackedParameter::text) {
        // Describe DynamoDB's default key here, because Terraform compares a table's key with this answer.
        let is_of_tables = request.operation == Op::DescribeKey
            && request.arn_of(name) == request.arn("alias/aws/dynamodb");
        if is_of_tables || find::<KmsKey>(request.view(), name)?.is_some() {
            return Ok(LocalOrUpstreamHandling::Here);
        }
    }
    let is_first_page = request.is_joined() && input.marker.get().is_none();
    Ok(match request.operation {
        Op::ListKeys if is_first_page => LocalOrUpstreamHandling::Both("Keys"),
        Op::ListAliases if is_first_page => LocalOrUpstreamHandling::Both("Aliases"),
        _ if request.ciphertexts_key().is_ok() || request.named_grant().is_ok() => {
            LocalOrUpstreamHandling::Here
        }
        _ => LocalOrUpstreamHandling::There,
    })
}

quorate_wire::into_service!(KmsService);

impl FrameworkServiceSpec for KmsService {
    const SIGNING_NAME: &'static str = "kms";
    const TARGET: Option<&'static str> = Some("TrentService.");
    const FORMAT: ServiceProtocol = ServiceProtocol::Json;
    const CODES: ErrorCodeTable = ErrorCodeTable {
        bad_token: bad("InvalidMarkerException"),
        not_found: bad("NotFoundException"),
        conflict: bad("AlreadyExistsException"),
        not_offered: bad("UnsupportedOperationException"),
        unavailable: (StatusCode::INTERNAL_SERVER_ERROR, "KMSInternalException"),
        ..ErrorCodeTable::with_invalid("ValidationException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        require(call.body.len() <= BODY_BYTES_MAX, || {
            format!("A request has at most {BODY_BYTES_MAX} bytes.")
        })?;
        Self::FORMAT.decode(call)
    }

    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        // Forward the call if it cannot be read here: the external endpoint may know a region that Quorate does not. A catalog
        // error is ignored, as the call itself will hit it again.
        self.read(parsed)
            .map_or(LocalOrUpstreamHandling::There, |request| {
                side(&request).unwrap_or(LocalOrUpstreamHandling::Here)
            })
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        self.read_fresh(parsed).await?.needs()
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        retry(|| async { dispatch(self.read_fresh(parsed).await?).await })
            .await
            .map(OperationOutput::Json)
    }
}
