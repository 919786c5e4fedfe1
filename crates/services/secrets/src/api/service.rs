//! Dispatches Secrets Manager calls, and decides which are served here when the service is forwarded.

use std::collections::BTreeMap;

use http::StatusCode;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::error::bad;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, OperationResult,
    ParsedOperationCall, ServiceProtocol, TagChange,
};

use quorate_base::RegionName;
use quorate_control::{Catalog, retry};
use quorate_wire::service::{AuthenticatedApiCall, LocalOrUpstreamHandling};

use super::UserSecret;
use crate::api::model::{Input, Op};
use crate::master_user_secret::arn;
use crate::owning_databases::OwningDatabaseHook;

pub(super) const CURRENT: &str = "AWSCURRENT";
pub(super) const PREVIOUS: &str = "AWSPREVIOUS";

/// Secrets Manager, in all regions that this gateway serves.
pub struct SecretsService {
    regions: BTreeMap<RegionName, Catalog>,
    pub(super) databases: &'static dyn OwningDatabaseHook,
    pub(super) is_forwarded: bool,
}

/// The context of one Secrets Manager call to one region.
pub(super) struct SecretsRequest<'a> {
    pub(super) service: &'a SecretsService,
    pub(super) call: &'a AuthenticatedApiCall,
    pub(super) catalog: &'a Catalog,
    pub(super) input: &'a Input,
}

impl SecretsRequest<'_> {
    pub(super) fn arn(&self, id: &str) -> String {
        arn(&self.call.region, &self.call.account, id)
    }

    pub(super) fn tag_change(&self) -> Result<TagChange<'_>, ApiHandlerError> {
        TagChange::read(&self.input.tags, &self.input.tag_keys)
    }

    async fn dispatch(&self, operation: Op) -> OperationResult {
        match (operation, self.own()?) {
            (Op::CreateSecret, _) => self.create().await,
            (Op::ListSecrets, _) => self.list(),
            (_, Some(own)) => self.answer_own(operation, &own).await,
            (_, None) => self.answer_managed(operation).await,
        }
    }
}

impl SecretsService {
    /// Creates the service. `is_forwarded` says whether another endpoint has the secrets that these regions lack.
    pub fn new(
        regions: impl IntoIterator<Item = (RegionName, Catalog)>,
        databases: &'static dyn OwningDatabaseHook,
        is_forwarded: bool,
    ) -> SecretsService {
        SecretsService {
            regions: regions.into_iter().collect(),
            databases,
            is_forwarded,
        }
    }

    fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<SecretsRequest<'a>, ApiHandlerError> {
        let call = parsed.call;
        let unserved = || {
            ApiHandlerError::coded(
                "InvalidRequestException",
                format!("This gateway does not serve {}.", call.region),
            )
        };
        Ok(SecretsRequest {
            service: self,
            call,
            catalog: self.regions.get(&call.region).ok_or_else(unserved)?,
            input: &parsed.input,
        })
    }

    /// Reads a parsed call, after bringing the catalog view up to date.
    async fn read_fresh<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<SecretsRequest<'a>, ApiHandlerError> {
        let request = self.read(parsed)?;
        request.catalog.read::<UserSecret>("").await?;
        Ok(request)
    }
}

quorate_wire::into_service!(SecretsService);

impl FrameworkServiceSpec for SecretsService {
    const SIGNING_NAME: &'static str = "secretsmanager";
    const TARGET: Option<&'static str> = Some("secretsmanager.");
    const FORMAT: ServiceProtocol = ServiceProtocol::Json11;
    const CODES: ErrorCodeTable = ErrorCodeTable {
        unreadable: bad("SerializationException"),
        bad_token: bad("InvalidNextTokenException"),
        conflict: bad("ResourceExistsException"),
        unavailable: (StatusCode::INTERNAL_SERVER_ERROR, "InternalServiceError"),
        ..ErrorCodeTable::with_invalid("InvalidParameterException")
    };
    type Op = Op;
    type Input = Input;

    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        let input = &parsed.input;
        let name = input.secret_id.text().and_then(|id| id.rsplit(':').next());
        // Secrets created here before Secrets Manager was forwarded to another endpoint are still served here.
        let is_own = matches!(
            self.read(parsed).and_then(|request| request.own()),
            Ok(Some(_))
        );
        if is_own || name.is_some_and(|name| name.starts_with("rds!")) {
            LocalOrUpstreamHandling::Here
        } else if parsed.operation == Op::ListSecrets
            && input.next_token.get().is_none()
            && input.filters.items().is_empty()
        {
            LocalOrUpstreamHandling::Both("SecretList")
        } else {
            LocalOrUpstreamHandling::There
        }
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        self.read_fresh(parsed).await?.needs(parsed.operation).await
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        retry(|| async {
            self.read_fresh(parsed)
                .await?
                .dispatch(parsed.operation)
                .await
        })
        .await
        .map(OperationOutput::Json)
    }
}
